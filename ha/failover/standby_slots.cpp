#include "ha/failover/standby_slots.hpp"

#include "core/base/sql_text.hpp"
#include "ha/failover/slot_plan.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

using slot_names = std::vector<std::string>;

slot_names slot_names_in(std::string_view setting)
{
    auto names = split_identifiers(setting);
    std::erase(names, "");
    return names;
}

bool is_slot_active(const slot_survey& server, const std::string& name)
{
    const auto* const slot = server.find(name);
    return slot && slot->is_active;
}

/// Returns the slot that replaces the primary's own in synchronized_standby_slots; empty if there
/// is none yet.
std::string substitute_slot(const cluster_record& record, const cluster_evidence& observed,
                            const slot_survey& primary, const slot_names& configured)
{
    const auto is_unlisted = [&](int node) {
        const auto& name = record.node(node).slot_name;
        return node != record.primary && !name.empty() && std::ranges::count(configured, name) == 0;
    };
    for (const auto& name : slot_names_in(primary.standby_slots.value)) {
        if (is_unlisted(slot_owner(record, name))) return name;
    }
    for (const auto& each : observed.servers) {
        const auto& name = record.node(each.id()).slot_name;
        const bool is_suitable = is_unlisted(record.previous_primary)
                                     ? each.id() == record.previous_primary
                                     : is_unlisted(each.id()) && each.config.failover_priority > 0;
        if (is_suitable && is_slot_active(primary, name)) return name;
    }
    return {};
}

slot_names slots_to_await(const cluster_record& record, const cluster_evidence& observed,
                          const slot_survey& primary, const slot_names& configured)
{
    auto names = configured;
    const auto own_count = std::erase_if(names, [&](const std::string& name) {
        const int owner = slot_owner(record, name);
        return owner == record.primary ||
               (owner < 0 && name == primary.primary_slot_name && !primary.find(name));
    });
    if (own_count > 0) names.push_back(substitute_slot(record, observed, primary, configured));
    std::erase_if(names, [&](const std::string& name) {
        const int owner = slot_owner(record, name);
        const auto& node = record.node(owner);
        const bool was_primary = node.state == node_state::former_primary ||
                                 (owner == record.previous_primary && node.needs_repointing);
        return name.empty() || (was_primary && !is_slot_active(primary, name));
    });
    return names;
}

}  // namespace

std::optional<standby_slots_change> adapt_standby_slots(const cluster_record& record,
                                                        const cluster_evidence& observed,
                                                        const slot_survey& server)
{
    const auto& setting = server.standby_slots;
    // A value that differs from the one in pgtorii.standby_slots was set by the administrator.
    const auto mark = "(" + setting.value + ")";
    const bool is_adapted = setting.is_from_auto && setting.note.starts_with(mark);
    const auto saved = is_adapted ? setting.note.substr(mark.size()) : setting.value;
    const bool is_from_auto = is_adapted ? !saved.empty() : setting.is_from_auto;
    const auto configured = slot_names_in(is_adapted && !is_from_auto ? setting.file_value : saved);
    const auto wanted =
        server.in_recovery ? configured : slots_to_await(record, observed, server, configured);
    if (wanted == configured) {
        if (setting.note.empty()) return std::nullopt;
        return is_from_auto ? standby_slots_change{.value = saved} : standby_slots_change{};
    }
    const auto value = fmt::format("{}", fmt::join(wanted, ","));
    if (value == setting.value) return std::nullopt;
    return standby_slots_change{value, fmt::format("({}){}", value, is_from_auto ? saved : "")};
}

std::vector<std::string> missing_standby_slots(const cluster_record& record,
                                               const slot_survey& primary)
{
    auto names = slot_names_in(primary.standby_slots.value);
    std::erase_if(names, [&](const std::string& name) {
        const auto& owner = record.node(slot_owner(record, name));
        return primary.find(name) || owner.needs_repointing || owner.needs_follow_command;
    });
    return names;
}

}  // namespace pgtorii::ha
