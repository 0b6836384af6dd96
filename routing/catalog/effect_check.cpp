#include "routing/catalog/effect_check.hpp"

#include "core/base/sql_text.hpp"
#include "routing/catalog/catalog_rows.hpp"
#include "routing/catalog/node_tree.hpp"
#include "routing/sql/fact_table.hpp"

#include <algorithm>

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

}  // namespace

std::optional<effect_check> effect_check::read(std::string_view value, std::uint64_t mark)
{
    constexpr char separator = '\x01';
    constexpr std::ptrdiff_t separator_count = 9;
    if (std::ranges::count(value, separator) < separator_count) return std::nullopt;
    effect_check made;
    const bool is_counting = take_field(value, separator) == "on";
    const auto scan_count = leading_oid(take_field(value, separator));
    const bool has_reported = take_field(value, separator) == "0" || scan_count == 0;
    std::string pending_rows;
    const auto server_start = take_field(value, separator);
    auto catalogs = take_field(value, separator);
    for (std::size_t i = 0; i < catalog_groups.size(); ++i) {
        auto& shared = made.shared.at(i);
        for (std::size_t k = 0; k < catalog_groups.at(i).catalog_count; ++k) {
            auto numbers = take_field(catalogs, ',');
            for (int column = 0; column < 3; ++column) {
                const auto rows = take_field(numbers, ' ');
                pending_rows.append(rows).push_back(' ');
                if (rows != "0") made.pending = catalog_groups.at(i).scope;
            }
            if (!numbers.empty()) shared.append(numbers).push_back(',');
        }
        if (!shared.empty()) shared.append(server_start);
    }
    // Rows stay pending for a second, and the last check has accounted for those that it saw.
    if (!has_reported && mark == hash_of(pending_rows, scan_count)) made.pending = ddl_scope::none;
    made.next_mark = hash_of(pending_rows, scan_count + 1);
    if (!is_counting || (has_reported && made.shared.front().empty()))
        made.pending = ddl_scope::cluster;
    if (!has_reported) made.shared = {};
    auto names = take_field(value, separator);
    made.has_temporary = names != "{}";
    take_field(names, '{');
    while (made.has_temporary && !names.empty()) {
        // The server has quoted the name if necessary.
        made.temporary_names.push_back(split_identifiers(from_hex(take_field(names, ','))).front());
    }
    made.signature = value;
    for (const auto* const name : {"client_encoding", "session_authorization", "role"})
        made.names_settings.emplace_back(name, take_field(value, separator));
    made.names_settings.emplace_back("search_path", value);
    return made;
}

ddl_scope effect_check::changes_since(const counters& before) const
{
    auto scope = pending;
    for (std::size_t i = 0; i < catalog_groups.size(); ++i) {
        if (!shared.at(i).empty() && shared.at(i) != before.at(i))
            scope = std::max(scope, catalog_groups.at(i).scope);
    }
    return scope;
}

}  // namespace pgtorii::routing
