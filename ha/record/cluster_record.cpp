#include "ha/record/cluster_record.hpp"

#include "core/base/always_assert.hpp"

#include <utility>

namespace pgtorii::ha {
namespace {

const node_record new_node{.state = node_state::rejoining};

node_state state_by_status(node_state recorded, remembered_status status, bool has_history)
{
    using enum node_state;
    if (status == remembered_status::detached) return detached;
    if (status == remembered_status::usable)
        return recorded == down || recorded == detached ? rejoining : recorded;
    if (recorded != serving && recorded != detached) return recorded;
    // Without a recorded timeline, a server that is down for an unknown reason may be a former
    // primary.
    return status != remembered_status::unreachable && !has_history ? former_primary : rejoining;
}

/// Whether a plain "down" in pgpool_status was written by Pgpool-II or an administrator. If pgtorii
/// wrote it, the record has the reason, except in old state files that name only the primary.
bool is_marked_down_externally(const cluster_record& record, int id)
{
    const auto state = record.node(id).state;
    return (record.has_history || record.primary < 0) && id != record.primary &&
           (state == node_state::serving || state == node_state::detached);
}

}  // namespace

const node_record& cluster_record::node(int id) const
{
    const auto index = static_cast<std::size_t>(id);
    return index < nodes.size() ? nodes[index] : new_node;
}

node_record& cluster_record::edit(int id)
{
    always_assert(id >= 0);
    const auto index = static_cast<std::size_t>(id);
    if (index >= nodes.size()) nodes.resize(index + 1, new_node);
    return nodes[index];
}

void apply_statuses(cluster_record& record, const std::vector<remembered_status>& statuses,
                    const cluster_config& config)
{
    // Modes that compare no timelines rely on pgpool_status alone, unless a script has replaced
    // ALWAYS_PRIMARY.
    const bool is_replaced = !record.has_history && record.primary >= 0 &&
                             config.flagged_primary() >= 0 &&
                             record.previous_primary == config.flagged_primary();
    if (!config.compares_histories() && !is_replaced) {
        record = {.term = record.term,
                  .serial = record.serial,
                  .epoch = record.epoch,
                  .events = std::move(record.events),
                  .event_count = record.event_count};
    }
    // Never shrink the list: a removed backend may still hold the only copy of a synchronous
    // commit.
    if (record.nodes.size() < config.nodes.size()) record.nodes.resize(config.nodes.size());
    // Discard the statuses of entries past the last backend too, because their servers may now be
    // configured under other IDs: see renumber_nodes().
    for (auto id = config.nodes.size(); statuses.empty() && id < record.nodes.size(); ++id) {
        auto& state = record.nodes[id].state;
        const bool is_primary = record.has_history && std::cmp_equal(id, record.primary);
        state = is_primary ? node_state::serving
                           : state_by_status(state, remembered_status::usable, record.has_history);
    }
    for (const auto& node : config.nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        auto status = id < statuses.size() ? statuses[id] : remembered_status::usable;
        const bool stays_up = node.disallow_failover ||
                              (node.always_primary && status != remembered_status::unreachable);
        if (stays_up && status != remembered_status::detached) status = remembered_status::usable;
        auto& state = record.nodes[id].state;
        if (status == remembered_status::down && config.compares_histories() &&
            is_marked_down_externally(record, node.id)) {
            if (state == node_state::serving) state = node_state::down;
            continue;
        }
        state = state_by_status(state, status, record.has_history);
        if (record.has_history && node.id == record.primary && state != node_state::detached)
            state = node_state::serving;
    }
}

}  // namespace pgtorii::ha
