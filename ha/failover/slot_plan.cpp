#include "ha/failover/slot_plan.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

/// A copy of a replication slot may retain at least this much WAL, the default of max_wal_size.
constexpr std::uint64_t copy_allowance_bytes_min = std::uint64_t{1} << 30;
/// The part of max_replication_slots that is left free for pg_basebackup and the like.
constexpr int spare_slot_count = 2;
/// Limits the copies, so that the record has room for the replication slots that standbys use.
constexpr std::size_t copy_count_max = cluster_record::slot_count_max * 3 / 4;

bool is_being_repointed(const cluster_record& record, int node)
{
    return std::ranges::count(record.moved, node, &moved_standby::node) > 0;
}

const slot_row* physical_slot(const slot_survey& survey, const std::string& name)
{
    const auto* const found = survey.find(name);
    return found && !found->is_logical && !found->is_temporary ? found : nullptr;
}

std::string standby_slot_name(const cluster_record& record, const cluster_evidence& observed,
                              const slot_survey& primary, int id, const std::string& setting)
{
    const auto& node = record.node(id);
    const auto* const sender = sender_of(record, observed, *observed.find(id));
    const bool is_direct = sender && sender->id() == record.primary;
    const bool is_moving =
        node.needs_repointing || node.needs_follow_command || is_being_repointed(record, id);
    if (sender && !is_direct && !is_moving) return {};
    if (setting == node.slot_name) return setting;
    const bool is_own = is_direct || slot_owner(record, setting) < 0;
    return is_own && physical_slot(primary, setting) ? setting : std::string{};
}

/// Returns the replication slot that the primary would use as a standby. Its primary_slot_name may
/// have been copied from another server, and so be taken.
std::string future_slot_name(const cluster_record& record, const slot_survey& primary)
{
    const auto& own = record.node(record.primary);
    const bool are_slots_used = std::ranges::any_of(record.nodes, [&](const node_record& each) {
        return &each != &own && !each.slot_name.empty();
    });
    if (!are_slots_used) return {};
    for (const auto& name : {primary.primary_slot_name, default_slot_name(record.primary)}) {
        const auto* const slot = primary.find(name);
        const bool is_unused = !slot || (slot->restart_lsn == 0 && !slot->is_invalid);
        const bool is_free = slot_owner(record, name) < 0 && is_unused;
        if (!name.empty() && (name == own.slot_name || is_free)) return name;
    }
    return {};
}

/// Plans the changes to the replication slots of one server.
struct slot_planner {
    using enum slot_change::kind;

    cluster_record& record;
    const cluster_evidence& observed;
    const failover_config& rules;
    int node;
    const slot_survey& survey_of_node;
    const slot_survey* primary;  ///< Null if it was not surveyed.
    std::vector<slot_change> changes{};

    created_slot copy_named(const std::string& name) const { return {.node = node, .name = name}; }
    bool is_copy(const std::string& name) const
    {
        return std::ranges::count(record.slots, copy_named(name)) > 0;
    }
    bool is_recorded(const std::string& name) const
    {
        return std::ranges::any_of(record.slots, [&](const created_slot& each) {
            return each.node == node && each.name == name;
        });
    }

    /// Returns the oldest WAL that a copy may retain; zero if the server enforces its own limit.
    std::uint64_t oldest_lsn() const
    {
        const auto allowance = std::max(survey_of_node.max_wal_bytes, copy_allowance_bytes_min);
        return survey_of_node.limits_slots || survey_of_node.lsn < allowance
                   ? 0
                   : survey_of_node.lsn - allowance;
    }

    bool has_free_slot() const
    {
        const auto awaited = std::ranges::count_if(primary->slots, [this](const slot_row& each) {
            return each.is_failover && !survey_of_node.find(each.name);
        });
        const auto taken = std::ssize(survey_of_node.slots) +
                           std::ranges::count(changes, create, &slot_change::what);
        return taken + awaited + spare_slot_count < survey_of_node.slot_count_max &&
               record.slots.size() < copy_count_max;
    }

    /// Advances or recreates a slot that is kept in case of a failover. Only recreating a slot
    /// clears the xmin of its last user. A new slot begins at the last checkpoint, so the old one
    /// is kept while an absent standby can still catch up from it.
    void update_copy(const slot_row& copy, std::uint64_t needed, bool is_owner_present)
    {
        const auto target =
            std::clamp(std::max(needed, copy.restart_lsn), oldest_lsn(), survey_of_node.lsn);
        const bool is_dispensable =
            is_owner_present || needed >= survey_of_node.redo_lsn || target == oldest_lsn();
        if (copy.is_invalid || copy.restart_lsn == 0 || (copy.has_xmin && is_dispensable))
            changes.push_back({replace, copy.name, std::max(target, survey_of_node.redo_lsn)});
        else if (target > copy.restart_lsn)
            changes.push_back({advance, copy.name, target});
    }

    void plan_on_primary(const server_evidence& owner, const slot_row& slot)
    {
        const auto& state = record.node(owner.id());
        const bool is_rejoining =
            std::ranges::count(record.slots, created_slot{node, owner.id()}) > 0;
        if (is_rejoining) return;
        // An invalid slot is not replaced here while its standby awaits repointing, which replaces
        // it.
        if (is_copy(slot.name) && slot.is_invalid && state.needs_repointing && !owner.is_standby())
            changes.push_back({drop, slot.name});
        else if (slot.is_invalid && owner.is_standby() && !state.needs_repointing)
            changes.push_back({replace, slot.name});
        else if (is_copy(slot.name) && !slot.is_invalid && slot.restart_lsn != 0)
            update_copy(slot, 0, false);
    }

    void plan_on_standby(int owner, const std::string& name, const slot_row* copy)
    {
        const auto* const original = physical_slot(*primary, name);
        const bool is_for_primary = owner == record.primary;
        const bool retains = original && !original->is_invalid && original->restart_lsn != 0;
        // The slot for the primary retains WAL from the last checkpoint, because pg_rewind takes a
        // former primary back to the checkpoint before the fork.
        const auto needed =
            retains && !is_for_primary ? original->restart_lsn : survey_of_node.redo_lsn;
        const bool is_wanted = is_for_primary || retains;
        if (!copy) {
            if (!is_wanted || !rules.moves_standbys() || survey_of_node.find(name) ||
                !has_free_slot() || !is_current_standby(record, *observed.find(node)))
                return;
            changes.push_back({create, name, std::min(needed, survey_of_node.lsn)});
        } else if (!is_for_primary && !original && !is_recorded(name)) {
            return;
        } else if (!is_wanted && rules.moves_standbys()) {
            changes.push_back({drop, name});
        } else {  // a script may rely on the slot
            update_copy(*copy, needed, original && original->is_active);
        }
        record_slot(record, copy_named(name));
    }

    void plan_slot_of(const server_evidence& owner)
    {
        const auto& name = record.node(owner.id()).slot_name;
        if (name.empty() || owner.id() == node || is_being_repointed(record, owner.id())) return;
        const auto* const slot = physical_slot(survey_of_node, name);
        if (!slot) std::erase(record.slots, copy_named(name));
        if (slot && slot->is_active) {
            if (is_copy(name)) record_slot(record, {node, owner.id(), name});
        } else if (node == record.primary) {
            if (slot) plan_on_primary(owner, *slot);
        } else if (rules.synchronizes_slots && primary) {
            plan_on_standby(owner.id(), name, slot);
        } else if (slot && is_copy(name) && slot->restart_lsn < oldest_lsn()) {
            update_copy(*slot, 0, false);
        }
    }

    /// Drops the logical failover slots left on a former primary, which keep PostgreSQL from
    /// synchronizing the new primary's slots of the same names.
    void drop_superseded_slots()
    {
        if (!primary || !is_current_standby(record, *observed.find(node))) return;
        for (const auto& each : survey_of_node.slots) {
            const auto* const successor = primary->find(each.name);
            if (each.is_failover && !each.is_synced && !each.is_active && successor &&
                successor->is_usable_failover_slot())
                changes.push_back({drop_logical, each.name});
        }
    }
};

}  // namespace

bool manages_slots(const failover_config& rules)
{
    return rules.moves_standbys() || (rules.promotes() && !rules.restart_command.empty());
}

int slot_owner(const cluster_record& record, const std::string& name)
{
    const auto found = std::ranges::find(record.nodes, name, &node_record::slot_name);
    if (name.empty() || found == record.nodes.end()) return -1;
    return static_cast<int>(found - record.nodes.begin());
}

void learn_slot_names(cluster_record& record, const cluster_evidence& observed,
                      const slot_surveys& surveys)
{
    for (int id = 0; id < std::ssize(record.nodes); ++id) {
        if (!observed.find(id)) record.edit(id).slot_name.clear();
    }
    if (!surveys.contains(record.primary)) return;
    const auto& primary = surveys.at(record.primary);
    for (const auto& [id, survey] : surveys) {
        if (id == record.primary) continue;
        auto name = standby_slot_name(record, observed, primary, id, survey.primary_slot_name);
        if (const int before = slot_owner(record, name); before >= 0)
            record.edit(before).slot_name.clear();
        record.edit(id).slot_name = std::move(name);
    }
    record.edit(record.primary).slot_name = future_slot_name(record, primary);
}

bool is_kept_copy(const cluster_record& record, const cluster_evidence& observed,
                  const failover_config& rules, const created_slot& slot)
{
    const int owner = slot_owner(record, slot.name);
    const auto* const server = observed.find(slot.node);
    if (!manages_slots(rules) || !rules.synchronizes_slots || !observed.find(owner) ||
        owner == slot.node || !server || !server->facts.may_alter_system)
        return false;
    return slot.node == record.primary ? slot.standby < 0 : server->is_standby();
}

void record_slot(cluster_record& record, created_slot slot)
{
    const auto found = std::ranges::find_if(record.slots, [&](const created_slot& each) {
        return each.node == slot.node && each.name == slot.name;
    });
    if (found != record.slots.end())
        found->standby = slot.standby;
    else if (record.slots.size() < cluster_record::slot_count_max)
        record.slots.push_back(std::move(slot));
}

std::vector<slot_change> plan_slots(cluster_record& record, const cluster_evidence& observed,
                                    const failover_config& rules, const slot_surveys& surveys,
                                    int node)
{
    const auto* const primary =
        surveys.contains(record.primary) ? &surveys.at(record.primary) : nullptr;
    slot_planner planner{record, observed, rules, node, surveys.at(node), primary};
    planner.drop_superseded_slots();
    for (const auto& each : observed.servers) planner.plan_slot_of(each);
    return std::move(planner.changes);
}

std::vector<slot_change> plan_release(const cluster_record& record, const slot_surveys& surveys,
                                      int node)
{
    const auto primary = surveys.find(record.primary);
    const auto& standby = surveys.at(node);
    if (primary == surveys.end() || primary->second.in_recovery || !standby.in_recovery ||
        standby.limits_slots)
        return {};
    std::vector<slot_change> changes;
    for (const auto& each : record.slots) {
        const auto* const original = physical_slot(primary->second, each.name);
        const bool is_owner_present =
            slot_owner(record, each.name) == record.primary || (original && original->is_active);
        if (each.node == node && each.standby < 0 && is_owner_present)
            changes.push_back({slot_change::kind::drop, each.name});
    }
    return changes;
}

}  // namespace pgtorii::ha
