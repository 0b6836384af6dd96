#pragma once

#include <mutex>
#include <utility>

namespace pgtorii::ha {

/// Holds the latest value that a background task has published, for SHOW. Thread-safe.
template <class Value>
class synchronized_value {
public:
    void set(Value now)
    {
        const std::lock_guard guard{mutex_};
        value_ = std::move(now);
    }
    Value get() const
    {
        const std::lock_guard guard{mutex_};
        return value_;
    }

private:
    mutable std::mutex mutex_;
    Value value_;
};

}  // namespace pgtorii::ha
