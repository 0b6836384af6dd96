#include "ha/record/node_identity.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace pgtorii::ha {
namespace {

/// Returns the current ID of each recorded node, or -1 if no ID is free for it.
std::vector<int> current_ids(const cluster_record& record, const cluster_config& config)
{
    std::vector<int> ids(record.nodes.size(), -1);
    const auto is_free = [&ids](int id) { return std::ranges::count(ids, id) == 0; };
    const auto is_at = [&](std::size_t old, const node_config& node) {
        return !node.identity.empty() && record.nodes[old].identity == node.identity;
    };
    for (std::size_t old = 0; old < std::min(ids.size(), config.nodes.size()); ++old) {
        if (is_at(old, config.nodes[old])) ids[old] = static_cast<int>(old);
    }
    for (std::size_t old = 0; old < ids.size(); ++old) {
        for (const auto& node : config.nodes) {
            if (ids[old] < 0 && is_at(old, node) && is_free(node.id)) ids[old] = node.id;
        }
    }
    for (std::size_t old = 0; old < ids.size(); ++old) {
        if (ids[old] < 0 && is_free(static_cast<int>(old))) ids[old] = static_cast<int>(old);
    }
    auto spare = static_cast<int>(config.nodes.size());
    for (auto& id : ids) {
        while (!is_free(spare)) ++spare;
        if (id < 0 && spare <= int{config::backend_index_max}) id = spare;
    }
    return ids;
}

void move_nodes(cluster_record& record, const std::vector<int>& ids)
{
    auto before = std::exchange(record.nodes, {});
    for (std::size_t old = 0; old < before.size(); ++old) {
        if (ids[old] >= 0) record.edit(ids[old]) = std::move(before[old]);
    }
    const auto move = [&ids](int& id) {
        if (id >= 0 && id < std::ssize(ids)) id = ids[static_cast<std::size_t>(id)];
    };
    move(record.primary);
    move(record.previous_primary);
    move(record.plan.candidate);
    std::ranges::for_each(record.plan.commands_run, move);
    for (auto& each : record.moved) {
        move(each.node);
        move(each.candidate);
    }
    for (auto& each : record.slots) {
        move(each.node);
        move(each.standby);
    }
    record.has_history = record.has_history && record.primary >= 0;
}

}  // namespace

bool renumber_nodes(cluster_record& record, const cluster_config& config)
{
    const auto is_recorded = [&record](const node_config& node) {
        return node.identity.empty() || record.node(node.id).identity == node.identity;
    };
    if (std::ranges::all_of(config.nodes, is_recorded)) return false;
    const auto ids = current_ids(record, config);
    std::vector<int> same(ids.size());
    std::iota(same.begin(), same.end(), 0);
    move_nodes(record, ids);
    for (const auto& node : config.nodes) {
        if (node.is_configured) record.edit(node.id).identity = node.identity;
    }
    return ids != same;
}

void reset_discovered_nodes(cluster_record& record, const cluster_config& config)
{
    constexpr auto prefix = discovered_node::identity_prefix;
    for (std::size_t i = 0; i < std::max(record.nodes.size(), config.nodes.size()); ++i) {
        const auto id = static_cast<int>(i);
        const std::string_view recorded = record.node(id).identity;
        const auto current =
            i < config.nodes.size() ? std::string_view{config.nodes[i].identity} : "";
        if (recorded == current || (!recorded.starts_with(prefix) && !current.starts_with(prefix)))
            continue;
        const bool is_configured_now =
            recorded.starts_with(prefix) && recorded.substr(prefix.size()) == current;
        if (!is_configured_now) {
            record.edit(id) = {.state = node_state::rejoining};
            if (record.primary == id) record.primary = -1;
            if (record.previous_primary == id) record.previous_primary = -1;
        }
        // A configured backend gets no identity here, because renumber_nodes() may move its entry
        // from another ID.
        if (is_configured_now || current.starts_with(prefix)) record.edit(id).identity = current;
    }
}

}  // namespace pgtorii::ha
