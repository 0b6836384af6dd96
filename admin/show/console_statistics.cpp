// The console's SHOW STATS and its variants.

#include "admin/show/console_tables.hpp"

#include "config/parameters/definitions.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace pgtorii::admin {

namespace {

/// A figure of SHOW STATS, and its names in the other tables.
struct console_figure {
    std::string_view total;
    std::string_view average;
    std::string_view alone;   // in SHOW STATS_TOTALS and STATS_AVERAGES
    std::string_view summed;  // in SHOW TOTALS
    bool is_counted = true;   // the others are NULL, and came after PgBouncer 1.18
};

constexpr console_figure console_figures[] = {
    {"server_assignment_count", "server_assignment_count", "server_assignment_count",
     "server_assignment_count", false},
    {"xact_count", "xact_count", "xact_count", "xact_count"},
    {"query_count", "query_count", "query_count", "query_count"},
    {"received", "recv", "bytes_received", "client_bytes"},
    {"sent", "sent", "bytes_sent", "server_bytes"},
    {"xact_time", "xact_time", "xact_time", "xact_time"},
    {"query_time", "query_time", "query_time", "query_time"},
    {"wait_time", "wait_time", "wait_time", "wait_time"},
    {"client_parse_count", "client_parse_count", "client_parse_count", "ps_client_parse_count",
     false},
    {"server_parse_count", "server_parse_count", "server_parse_count", "ps_server_parse_count",
     false},
    {"bind_count", "bind_count", "bind_count", "ps_bind_count", false},
};

/// Returns the values in the order of console_figures.
console_row totals_of(const core::database_counts& each)
{
    return {std::nullopt,
            each.transactions,
            each.queries,
            each.received_bytes,
            each.sent_bytes,
            each.transaction_time.count(),
            each.query_time.count(),
            each.wait_time.count(),
            std::nullopt,
            std::nullopt,
            std::nullopt};
}

console_row averages_of(const database_averages& each)
{
    return {std::nullopt,    each.transactions,     each.queries,    each.received_bytes,
            each.sent_bytes, each.transaction_time, each.query_time, each.wait_time,
            std::nullopt,    std::nullopt,          std::nullopt};
}

void add_figure_columns(console_result& result, std::string_view prefix,
                        std::string_view console_figure::* name)
{
    for (const auto& each : console_figures) {
        result.columns.emplace_back(each.is_counted ? "+" : "*+").append(prefix).append(each.*name);
    }
}

/// Adds a row for each database that has been used, and for each defined name.
void add_figure_rows(console_result& result, const console_source& source, bool has_totals,
                     bool has_averages)
{
    const auto used = source.proxy.cluster()->figures().databases();
    auto averages = source.period.averages(used, clock::now());
    std::map<std::string, core::database_counts> all;
    for (const auto& [each] : source.settings().database_definitions) {
        if (each && !each->is_fallback()) all.try_emplace(each->name);
    }
    for (const auto& each : used) all[each.name] = each;
    for (const auto& [name, totals] : all) {
        auto& row = result.rows.emplace_back(1, console_cell{name});
        if (has_totals) row.append_range(totals_of(totals));
        if (has_averages) row.append_range(averages_of(averages[name]));
    }
}

core::database_counts sum_of_databases(const stats_period::counts& all)
{
    core::database_counts sum;
    for (const auto& each : all) {
        sum.transactions += each.transactions;
        sum.queries += each.queries;
        sum.received_bytes += each.received_bytes;
        sum.sent_bytes += each.sent_bytes;
        sum.transaction_time += each.transaction_time;
        sum.query_time += each.query_time;
        sum.wait_time += each.wait_time;
    }
    return sum;
}

database_averages averages_between(const core::database_counts& then,
                                   const core::database_counts& now, clock::duration length)
{
    const auto millis = static_cast<std::uint64_t>(std::max<std::int64_t>(
        std::chrono::duration_cast<std::chrono::milliseconds>(length).count(), 1));
    const auto per_second = [millis](std::uint64_t delta) { return delta * 1000 / millis; };
    const auto mean = [](std::chrono::microseconds delta, std::uint64_t count) {
        return count == 0 ? 0 : static_cast<std::uint64_t>(delta.count()) / count;
    };
    const auto transactions = now.transactions - then.transactions;
    const auto queries = now.queries - then.queries;
    return {.transactions = per_second(transactions),
            .queries = per_second(queries),
            .received_bytes = per_second(now.received_bytes - then.received_bytes),
            .sent_bytes = per_second(now.sent_bytes - then.sent_bytes),
            .wait_time =
                per_second(static_cast<std::uint64_t>((now.wait_time - then.wait_time).count())),
            .transaction_time = mean(now.transaction_time - then.transaction_time, transactions),
            .query_time = mean(now.query_time - then.query_time, queries)};
}

}  // namespace

console_result show_stats(const console_source& source)
{
    console_result result{.columns = {"database"}};
    add_figure_columns(result, "total_", &console_figure::total);
    add_figure_columns(result, "avg_", &console_figure::average);
    add_figure_rows(result, source, true, true);
    if (source.is_extended()) return result;
    // PgBouncer up to 1.7 used this name for the query count, and Debian's exporter requires it.
    const auto queries = static_cast<std::size_t>(
        std::ranges::find(result.columns, "+total_query_count") - result.columns.begin());
    result.columns.emplace_back("+total_requests");
    for (auto& row : result.rows) row.push_back(row[queries]);
    return result;
}

console_result show_stats_totals(const console_source& source)
{
    console_result result{.columns = {"database"}};
    add_figure_columns(result, "", &console_figure::alone);
    add_figure_rows(result, source, true, false);
    return result;
}

console_result show_stats_averages(const console_source& source)
{
    console_result result{.columns = {"database"}};
    add_figure_columns(result, "", &console_figure::alone);
    // PgBouncer gives only the last three a prefix.
    for (auto& column : std::span{result.columns}.last(3))
        column.insert(column.find('+') + 1, "avg_");
    add_figure_rows(result, source, false, true);
    return result;
}

console_result show_totals(const console_source& source)
{
    const auto used = source.proxy.cluster()->figures().databases();
    console_result result{.columns = {"name", "+value"}};
    const auto add = [&](const std::string& prefix, const console_row& values) {
        for (std::size_t i = 0; i < values.size(); ++i) {
            const auto& figure = console_figures[i];
            if (figure.is_counted || source.is_extended())
                result.rows.push_back({prefix + std::string{figure.summed}, values[i]});
        }
    };
    add("total_", totals_of(sum_of_databases(used)));
    add("avg_", averages_of(source.period.average_of_all(used, clock::now())));
    return result;
}

void stats_period::take(counts now, clock::time_point when)
{
    older_ = std::exchange(newer_, sample{std::move(now), when});
}

std::map<std::string, database_averages> stats_period::averages(const counts& now,
                                                                clock::time_point when) const
{
    std::map<std::string, database_averages> found;
    const auto& since = older_ ? older_ : newer_;
    if (!since) return found;
    for (const auto& each : now) {
        const auto then = std::ranges::find(since->totals, each.name, &core::database_counts::name);
        found[each.name] =
            averages_between(then == since->totals.end() ? core::database_counts{} : *then, each,
                             when - since->when);
    }
    return found;
}

database_averages stats_period::average_of_all(const counts& now, clock::time_point when) const
{
    const auto& since = older_ ? older_ : newer_;
    if (!since) return {};
    return averages_between(sum_of_databases(since->totals), sum_of_databases(now),
                            when - since->when);
}

}  // namespace pgtorii::admin
