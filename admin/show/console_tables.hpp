#pragma once

#include "admin/show/console_result.hpp"
#include "config/parameters/parameter.hpp"
#include "core/base/clock.hpp"
#include "core/process/operations.hpp"
#include "core/statistics/census.hpp"
#include "core/statistics/session_stats.hpp"

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin {

/// The average statistics of one database.
struct database_averages {
    std::uint64_t transactions = 0;  ///< Per second, like the next four members.
    std::uint64_t queries = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    std::uint64_t wait_time = 0;         ///< In microseconds, like the next two members.
    std::uint64_t transaction_time = 0;  ///< Per transaction; query_time is per query.
    std::uint64_t query_time = 0;
};

/// Computes averages of cumulative counters over about the last minute.
class stats_period {
public:
    static constexpr std::chrono::seconds length{60};

    using counts = std::vector<core::database_counts>;
    void take(counts now, clock::time_point when);
    std::map<std::string, database_averages> averages(const counts& now,
                                                      clock::time_point when) const;
    database_averages average_of_all(const counts& now, clock::time_point when) const;

private:
    struct sample {
        counts totals;
        clock::time_point when;
    };
    std::optional<sample> older_;
    std::optional<sample> newer_;
};

/// The input data for the console's SHOW commands.
struct console_source {
    const core::operations& proxy;
    const stats_period& period;
    const core::census& census;  ///< Empty unless the command needs the session list.
    config::privilege asker = config::privilege::user;

    const config::settings& settings() const { return *proxy.settings(); }
    bool is_extended() const { return settings().console_extended_columns; }
};

/// A SHOW command of the console.
struct console_table {
    std::string_view name;  ///< In lower case.
    console_result (*make)(const console_source&);
    bool needs_session_list = false;
};
const console_table* find_console_table(std::string_view name);

/// Returns the database names that the configuration lists, that clients have used, or that are
/// paused or disabled.
std::set<std::string> known_database_names(const core::operations& proxy);

console_result show_peers(const console_source& source);
console_result show_dns_hosts(const console_source& source);

// In console_statistics.cpp.
console_result show_stats(const console_source& source);
console_result show_stats_totals(const console_source& source);
console_result show_stats_averages(const console_source& source);
console_result show_totals(const console_source& source);

// In console_pools.cpp.
console_result show_databases(const console_source& source);
console_result show_pools(const console_source& source);
console_result show_users(const console_source& source);
console_result show_lists(const console_source& source);

// In console_connections.cpp.
console_result show_clients(const console_source& source);
console_result show_servers(const console_source& source);
console_result show_sockets(const console_source& source);
console_result show_active_sockets(const console_source& source);

}  // namespace pgtorii::admin
