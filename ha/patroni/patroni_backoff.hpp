#pragma once

#include "core/base/clock.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Suspends GET /cluster after a timeout. While Patroni's store is down, each such request occupies
/// one of a few threads for retry_timeout, even after its client has gone. A leader whose members
/// have no thread left for its failsafe request demotes itself.
class patroni_backoff {
public:
    /// Suspends all URLs, because the members share the store.
    void on_timeout(const std::vector<std::string>& urls, clock::time_point now);
    void on_answer() { delay_ = {}; }

    bool is_suspended(const std::string& url) const { return store_times_.contains(url); }
    /// Takes dcs_last_seen from GET /patroni, which needs no store. The URL is resumed when that
    /// has advanced and the delay has passed. For a Patroni without the field, the delay suffices.
    void on_status(const std::string& url, std::optional<std::uint64_t> store_time,
                   clock::time_point now);

private:
    /// For each suspended URL, the first dcs_last_seen after the timeout.
    std::map<std::string, std::optional<std::uint64_t>> store_times_;
    clock::duration delay_{};
    clock::time_point until_{};
};

}  // namespace pgtorii::ha
