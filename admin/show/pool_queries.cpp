// SHOW POOL_QUERIES.

#include "admin/show/pool_tables.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace pgtorii::admin {

namespace {

constexpr std::uint32_t text_type = 25;
constexpr std::uint32_t bigint_type = 20;
constexpr std::uint32_t numeric_type = 1700;

constexpr std::pair<std::string_view, std::uint32_t> query_columns[] = {
    {"database", text_type},     {"username", text_type},       {"calls", bigint_type},
    {"errors", bigint_type},     {"rows", bigint_type},         {"total_ms", numeric_type},
    {"mean_ms", numeric_type},   {"p99_ms", numeric_type},      {"max_ms", numeric_type},
    {"wait_ms", numeric_type},   {"primary_pct", numeric_type}, {"standby_pct", numeric_type},
    {"cache_pct", numeric_type}, {"primary_reason", text_type}, {"fingerprint", text_type},
    {"query", text_type},
};

std::string milliseconds_text(clock::duration time)
{
    return fmt::format("{:.3f}", std::chrono::duration<double, std::milli>{time}.count());
}

std::vector<std::string> query_cells(const core::query_row& row)
{
    const auto& counts = row.counts;
    const auto percent = [calls = static_cast<double>(counts.calls())](std::uint64_t part) {
        return fmt::format("{:.1f}", part == 0 ? 0 : 100 * static_cast<double>(part) / calls);
    };
    const auto reason = counts.primary_reason();
    return {row.identity->database,
            row.identity->user,
            std::to_string(counts.calls()),
            std::to_string(counts.errors()),
            std::to_string(counts.rows),
            milliseconds_text(counts.total_time),
            milliseconds_text(counts.mean_time()),
            milliseconds_text(counts.p99_time()),
            milliseconds_text(counts.max_time),
            milliseconds_text(counts.wait_time),
            percent(counts.primary_calls()),
            percent(counts.count(core::execution_kind::standby)),
            percent(counts.count(core::execution_kind::cache)),
            std::string{reason ? routing::name_of(*reason) : ""},
            fmt::format("{:016x}", row.identity->fingerprint),
            row.identity->text};
}

}  // namespace

result_table pool_queries_table(const admin_source& source)
{
    result_table table;
    for (const auto& [name, type] : query_columns) {
        table.columns.emplace_back(name);
        table.types.push_back(type);
    }
    if (!source.everybody) return table;
    for (const auto& row : core::sum_reports(source.everybody->queries, source.viewer).rows)
        table.rows.push_back(query_cells(row));
    return table;
}

}  // namespace pgtorii::admin
