#pragma once

#include "core/commit/commit_rule.hpp"

#include <cstdint>
#include <mutex>

namespace pgtorii::core {

/// Numbers the runs of a cluster's primaries (each start or promotion begins one) in the order in
/// which any session sees them. A session can then detect that other sessions have written in a run
/// that it has missed. Any thread.
class primary_runs {
public:
    /// A run that is seen again after another gets a new number. At worst, that leaves the outcome
    /// of a commit unknown.
    std::uint64_t number_of(const primary_run& seen)
    {
        const std::scoped_lock lock{mutex_};
        if (!seen.is_same(last_)) ++count_;
        last_ = seen;
        return count_;
    }

private:
    std::mutex mutex_;
    primary_run last_;
    std::uint64_t count_ = 0;
};

}  // namespace pgtorii::core
