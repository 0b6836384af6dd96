#pragma once

#include "config/parameters/redirect_list.hpp"
#include "config/parameters/settings.hpp"
#include "ha/view/cluster_view.hpp"

#include <bitset>
#include <cstdint>

namespace pgtorii::routing {

class rules;

/// choose_node of decision.hpp, steered by an entry of a redirect list;
/// null: none matched. A share `ratio` of the sessions goes where the entry says, the others by
/// weight elsewhere. An entry that names a node which is down counts as none; a node that is not
/// configured means the main node.
int choose_node(const ha::cluster_view& view, const config::redirect_list::entry* wish,
                double draw);

using node_set = std::bitset<config::backend_index_max + 1>;

template <class Predicate>
node_set nodes_where(const ha::cluster_view& view, Predicate is_member)
{
    node_set found;
    for (const auto& node : view.nodes) found[static_cast<std::size_t>(node.id)] = is_member(node);
    return found;
}

/// Works like choose_node(), by weighted rendezvous hashing: a change of one node moves only keys
/// to or from that node. An `excluded` node counts as down, but may be the last resort.
int choose_node_by_key(const ha::cluster_view& view, const config::redirect_list::entry* wish,
                       std::uint64_t key, const node_set& excluded = {});

/// prefer_lower_delay_standby: by weight among the valid standbys with a weight whose delay is the
/// smallest (in time when delay_threshold_by_time is set, else in bytes), if that is not over the
/// threshold; else -1.
int choose_least_delayed(const ha::cluster_view& view, const rules& rules, double draw);

}  // namespace pgtorii::routing
