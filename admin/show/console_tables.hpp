#pragma once

#include "admin/show/result_table.hpp"
#include "core/base/clock.hpp"
#include "core/operations.hpp"
#include "core/statistics/census.hpp"
#include "core/statistics/session_figures.hpp"

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin {

/// What the sessions of a database have done in a second, or for each transaction or query.
struct database_averages {
    std::uint64_t transactions = 0;  ///< A second, as the next four.
    std::uint64_t queries = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    std::uint64_t wait_time = 0;         ///< In microseconds, as the two below.
    std::uint64_t transaction_time = 0;  ///< Of one.
    std::uint64_t query_time = 0;
};

/// Makes averages over the last minute or so of counts that only grow.
class stats_period {
public:
    static constexpr std::chrono::seconds length{60};

    using counts = std::vector<core::database_counts>;
    void take(counts now, clock::time_point when);
    std::map<std::string, database_averages> averages(const counts& now,
                                                      clock::time_point when) const;

private:
    struct sample {
        counts seen;
        clock::time_point when;
    };
    std::optional<sample> older_;
    std::optional<sample> newer_;
};

/// What the tables are made from.
struct console_source {
    const core::operations& gate;
    const core::census* everybody = nullptr;  ///< For those that need it.
    std::map<std::string, database_averages> averages{};
};

/// SHOW ... of the console.
struct console_table {
    std::string_view name;  ///< In lower case.
    result_table (*make)(const console_source&);
    bool needs_census = false;
};
const console_table* find_console_table(std::string_view name);

}  // namespace pgtorii::admin
