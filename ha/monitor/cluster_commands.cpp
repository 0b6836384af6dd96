// Administrative commands that detach and attach servers.

#include "ha/monitor/cluster_state.hpp"

#include <fmt/format.h>

#include <unistd.h>

namespace pgtorii::ha {
namespace {

/// Returns the status code that Pgpool-II's messages use.
int number_of(node_status status)
{
    return static_cast<int>(status);
}

refusal out_of_range(std::string_view request, int node, std::size_t node_count)
{
    const auto last = node_count == 0 ? 0 : node_count - 1;
    return {.message = fmt::format("invalid {} request, node id: {} is out of range. node id must "
                                   "be between [0 and {}]",
                                   request, node, last)};
}

refusal not_detachable(int node, node_status status)
{
    return {.message = fmt::format("invalid degenerate backend request, node id : {} status: [{}] "
                                   "is not valid for failover",
                                   node, number_of(status))};
}

}  // namespace

outcome cluster_state::refuses_detach(int node) const
{
    if (node < 0 || static_cast<std::size_t>(node) >= records_.size())
        return out_of_range("degenerate backend", node, records_.size());
    const auto* const entry = find(node);
    if (!entry || is_duplicate(*entry)) return not_detachable(node, node_status::unused);
    if (entry->config.disallow_failover) {
        return refusal{.message = fmt::format("degenerate backend request for node_id: {} from pid "
                                              "[{}] is canceled because failover is disallowed on "
                                              "the node",
                                              node, ::getpid())};
    }
    if (is_detached(*entry)) return not_detachable(node, node_status::down);
    return std::nullopt;
}

outcome cluster_state::refuses_attach(int node) const
{
    if (node < 0 || static_cast<std::size_t>(node) >= records_.size())
        return out_of_range("failback", node, records_.size());
    const auto* const entry = find(node);
    if (!entry || is_duplicate(*entry)) return not_attachable(node, node_status::unused);
    const auto status = status_of(*entry);
    if (is_raw() && status != node_status::down && entry->restriction == local_restriction::none)
        return not_attachable(node, status);
    return std::nullopt;
}

cluster_view_ptr cluster_state::restrict(int node, local_restriction how, moment when)
{
    if (auto* const entry = find(node)) entry->restriction = how;
    settle(when);
    return publish_if_changed(when.wall);
}

local_restriction cluster_state::restriction_of(int node) const
{
    const auto* const entry = find(node);
    return entry ? entry->restriction : local_restriction::none;
}

}  // namespace pgtorii::ha
