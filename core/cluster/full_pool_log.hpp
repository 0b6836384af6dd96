#pragma once

#include "core/links/link_pool.hpp"
#include "core/statistics/census.hpp"

#include <chrono>
#include <map>
#include <optional>
#include <span>
#include <string>

namespace pgtorii::core {

/// Decides when a full pool is logged, and formats the entry. No I/O.
class full_pool_log {
public:
    /// The shortest wait that is logged. Shorter waits are normal where clients share connections.
    static constexpr std::chrono::seconds wait_min{1};
    /// Each limit is logged at most once in this time.
    static constexpr std::chrono::minutes interval{1};
    static constexpr std::size_t listed_count_max = 5;

    /// Returns the pool with the longest wait among those that are due, and marks it as logged. A
    /// long wait or a failed checkout makes a pool due. The result sums the elements of `pools`
    /// that have reached the same limit.
    std::optional<pool_load> take_due(std::span<const pool_load> pools, clock::time_point now);

    struct entry {
        std::string message;
        std::string detail;
        std::string hint;
    };
    /// Formats the entry, which names the sessions whose connections count against the reached
    /// limit.
    static entry describe(const pool_load& full, std::span<const session_facts> sessions);

private:
    std::map<std::string, clock::time_point> logged_at_;  // by the name of the reached limit
};

}  // namespace pgtorii::core
