#include "core/settings/listed_settings.hpp"

#include "routing/catalog/catalog_rows.hpp"
#include "routing/sql/fact_table.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::core {

namespace {

bool has_custom_name(const session_settings::setting& setting)
{
    return setting.name.contains('.');
}

/// Hashes a session's recorded settings. Leaves out the values of custom settings, which often
/// differ for each request. pg_settings lists only those of a loaded library.
std::uint64_t hash_of_recorded(const session_settings::link_settings_ptr& recorded)
{
    std::uint64_t hash = 0;
    if (!recorded) return hash;
    for (const auto& each : *recorded)
        hash = routing::hash_of(has_custom_name(each) ? each.name : each.sql, hash);
    return hash;
}

std::uint64_t hash_of_values(std::span<const std::string> rows)
{
    std::uint64_t hash = 0;
    for (const auto& each : rows) {
        std::array<std::string_view, 3> fields;  // name, setting, description
        if (!routing::read_row(std::as_bytes(std::span{each}), fields))
            hash = routing::hash_of(each, hash);
        else if (fields[0] != "application_name")
            hash = routing::hash_of(fields[1], routing::hash_of(fields[0], hash));
    }
    return hash;
}

}  // namespace

listed_settings::source
listed_settings::source_for(const session_settings::link_settings_ptr& recorded) const
{
    constexpr std::size_t list_count_max = 256;
    if (expects_change_) return source::view;
    if (lists_.contains(hash_of_recorded(recorded))) return source::show_all;
    return lists_.size() < list_count_max ? source::both : source::view;
}

void listed_settings::remember(const session_settings::link_settings_ptr& recorded,
                               std::span<const std::string> values, std::string_view list)
{
    constexpr std::size_t list_bytes_max = 1024;
    const auto is_listed_custom = [list](const session_settings::setting& each) {
        return has_custom_name(each) && list.contains(each.name);
    };
    if (values.empty() || list.size() > list_bytes_max ||
        (recorded && std::ranges::any_of(*recorded, is_listed_custom)))
        return;
    lists_[hash_of_recorded(recorded)] = {hash_of_values(values), std::string{list}};
}

std::optional<std::string>
listed_settings::confirm(const session_settings::link_settings_ptr& recorded,
                         std::span<const std::string> values)
{
    const auto found = lists_.find(hash_of_recorded(recorded));
    if (found == lists_.end()) return std::nullopt;
    if (found->second.values == hash_of_values(values)) return found->second.list;
    lists_.erase(found);
    return std::nullopt;
}

}  // namespace pgtorii::core
