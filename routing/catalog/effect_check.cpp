#include "routing/catalog/effect_check.hpp"

#include "core/base/sql_text.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/sql/fact_table.hpp"

#include <algorithm>
#include <charconv>

namespace pgtorii::routing {

namespace {

struct catalog_group {
    std::size_t catalog_count;
    ddl_scope scope;
};
constexpr std::array<catalog_group, 4> catalog_groups{{{10, ddl_scope::relations},
                                                       {1, ddl_scope::functions},
                                                       {5, ddl_scope::database},
                                                       {3, ddl_scope::cluster}}};

std::string_view take_field(std::string_view& rest, char separator)
{
    const auto field = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(field.size() + 1, rest.size()));
    return field;
}

std::uint64_t take_count(std::string_view& rest)
{
    const auto digits = take_field(rest, ' ');
    std::uint64_t count = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), count);
    return count;
}

struct group_counters {
    std::string pending;
    std::string shared;       // empty before PostgreSQL 15
    std::uint64_t total = 0;  // a hash that stays the same when pending rows are reported
    bool has_pending = false;
};

group_counters take_group(std::string_view& catalogs, std::size_t catalog_count)
{
    group_counters group;
    for (std::size_t i = 0; i < catalog_count; ++i) {
        auto numbers = take_field(catalogs, ',');
        std::array<std::uint64_t, 3> pending{};  // inserted, updated, deleted
        for (auto& each : pending) {
            each = take_count(numbers);
            group.pending.append(std::to_string(each)).push_back(' ');
            group.has_pending |= each != 0;
        }
        if (!numbers.empty()) group.shared.append(numbers).push_back(',');
        for (const auto each : pending)
            group.total = hash_of(std::to_string(each + take_count(numbers)), group.total);
    }
    return group;
}

}  // namespace

std::optional<effect_check> effect_check::read(std::string_view value, const counter_baseline& last)
{
    constexpr char separator = '\x01';
    constexpr std::ptrdiff_t separator_count = 9;
    if (std::ranges::count(value, separator) < separator_count) return std::nullopt;
    effect_check parsed;
    const bool is_counting = take_field(value, separator) == "on";
    const auto scan_count = leading_oid(take_field(value, separator));
    parsed.has_reported = take_field(value, separator) == "0" || scan_count == 0;
    std::string pending_rows;
    const auto server_start = take_field(value, separator);
    auto catalogs = take_field(value, separator);
    for (std::size_t i = 0; i < catalog_groups.size(); ++i) {
        const auto group = take_group(catalogs, catalog_groups.at(i).catalog_count);
        pending_rows += group.pending;
        if (!group.shared.empty()) {
            parsed.shared.at(i).append(group.shared).append(server_start);
            parsed.baseline.totals.at(i) = group.total;
            parsed.is_unchanged.at(i) = group.total == last.totals.at(i);
        }
        if (group.has_pending) parsed.pending = catalog_groups.at(i).scope;
    }
    // A backend reports its row counters only once a second. Unreported counts that the last check
    // has already seen are no new DDL.
    if (!parsed.has_reported && last.pending == hash_of(pending_rows, scan_count))
        parsed.pending = ddl_scope::none;
    parsed.baseline.pending = hash_of(pending_rows, scan_count + 1);
    parsed.has_shared_counters = !parsed.shared.front().empty();
    if (!is_counting || (parsed.has_reported && !parsed.has_shared_counters))
        parsed.pending = ddl_scope::cluster;
    if (!parsed.has_reported) parsed.shared = {};
    auto names = take_field(value, separator);
    parsed.has_temporary = names != "{}";
    take_field(names, '{');
    while (parsed.has_temporary && !names.empty()) {
        // The server has quoted the name if necessary.
        parsed.temporary_names.push_back(
            split_identifiers(from_hex(take_field(names, ','))).front());
    }
    parsed.signature = value;
    for (const auto* const name : {"client_encoding", "session_authorization", "role"})
        parsed.namespace_settings.emplace_back(name, take_field(value, separator));
    parsed.namespace_settings.emplace_back("search_path", value);
    return parsed;
}

ddl_scope effect_check::changes_since(const counters& before) const
{
    auto scope = pending;
    for (std::size_t i = 0; i < catalog_groups.size(); ++i) {
        if (!is_unchanged.at(i) && !shared.at(i).empty() && shared.at(i) != before.at(i))
            scope = std::max(scope, catalog_groups.at(i).scope);
    }
    return scope;
}

}  // namespace pgtorii::routing
