#include "core/catalog/custom_settings.hpp"

#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/sql/custom_settings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

namespace pgtorii::core {

namespace {

constexpr std::size_t setting_count_max = 300;

std::string rows_of(std::span<const std::string_view> names)
{
    std::string rows;
    for (const auto name : names) {
        if (!routing::is_checkable_setting(name)) continue;
        rows += fmt::format("{0}('{1}', pg_catalog.current_setting('{1}', true))",
                            rows.empty() ? "" : ", ", name);
    }
    return rows;
}

}  // namespace

std::string custom_settings::values_sql(std::span<const std::string_view> names)
{
    const auto rows = rows_of(names);
    if (rows.empty()) return {};
    return fmt::format(", (SELECT pg_catalog.string_agg(v.name OPERATOR(pg_catalog.||) '='"
                       " OPERATOR(pg_catalog.||) v.value, E'\\x02') FROM (VALUES {}) AS"
                       " v(name, value) WHERE v.value OPERATOR(pg_catalog.<>) '')",
                       rows);
}

custom_settings::known_ptr custom_settings::find(clock::time_point now) const
{
    const std::lock_guard guard{mutex_};
    return now < due_at_ ? known_ : nullptr;
}

void custom_settings::expire(clock::duration age)
{
    const std::lock_guard guard{mutex_};
    if (age == clock::duration::zero()) expired_at_ = clock::now();
    due_at_ = std::min(due_at_, scanned_at_ + age);
}

/// Rebuilds `known_` from the scanned and the analyzed setting names. The caller holds the mutex.
void custom_settings::publish()
{
    std::vector<std::string_view> names;
    std::ranges::set_union(scanned_.names, analyzed_.names, std::back_inserter(names));
    known made;
    made.has_computed_name = scanned_.has_computed_name || analyzed_.has_computed_name;
    made.has_dblink = scanned_.has_dblink;
    made.are_too_many = names.size() > setting_count_max;
    if (!names.empty() && !made.are_too_many) {
        made.sql = values_sql(names);
        made.names_sql =
            fmt::format("SELECT pg_catalog.string_agg(v.name, E'\\x01') FROM (VALUES {}) AS"
                        " v(name, value) WHERE v.value IS NOT NULL",
                        rows_of(names));
    }
    known_ = std::make_shared<const known>(std::move(made));
}

void custom_settings::add_analyzed(std::span<const std::string> names, bool has_computed_name)
{
    const std::lock_guard guard{mutex_};
    bool is_new = has_computed_name && !std::exchange(analyzed_.has_computed_name, true);
    for (const auto& each : names) {
        if (analyzed_.names.size() <= setting_count_max)
            is_new |= analyzed_.names.insert(each).second;
    }
    if (is_new) publish();
}

custom_settings::known_ptr custom_settings::add_scan_result(std::span<const std::string> rows,
                                                            clock::time_point began)
{
    name_set found;
    for (const auto& row : rows) {
        std::array<std::string_view, 1> fields;
        found.has_computed_name |= !routing::read_row(std::as_bytes(std::span{row}), fields);
        const auto code = routing::from_hex(fields[0]);
        if (code == "d") {
            found.has_dblink = true;
        } else if (code.starts_with('s')) {
            const auto hints = routing::scan_settings(std::string_view{code}.substr(1));
            found.names.insert(hints.names.begin(), hints.names.end());
            found.has_computed_name |= hints.has_computed_name;
        } else {
            routing::code_summary tree;
            routing::add_node_tree(code, tree);
            found.names.insert(tree.custom_settings.begin(), tree.custom_settings.end());
            found.has_computed_name |= (tree.effects & routing::effect::computes_setting_name) != 0;
        }
    }
    const std::lock_guard guard{mutex_};
    if (began < scanned_at_) return known_;
    scanned_ = std::move(found);
    scanned_at_ = began;
    // Scan again in a minute: DDL that bypasses pgtorii may add code that no catalog lookup reads.
    if (began > expired_at_) due_at_ = began + std::chrono::minutes{1};
    publish();
    return known_;
}

}  // namespace pgtorii::core
