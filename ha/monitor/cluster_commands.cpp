// What an administrator asks of the cluster: detaching and attaching servers.

#include "ha/monitor/cluster_state.hpp"

#include <fmt/format.h>

#include <unistd.h>

namespace pgtorii::ha {
namespace {

/// The number that Pgpool-II's texts have for a status.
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

refusal not_attachable(int node, node_status status, std::string detail = {})
{
    return {.message = fmt::format("invalid failback request, node id : {} status: [{}] not valid "
                                   "for failback",
                                   node, number_of(status)),
            .detail = std::move(detail)};
}

/// Why a server that answers can't be attached. Empty: it can.
std::string text_of_flaw(down_reason flaw)
{
    switch (flaw) {
    case down_reason::second_primary:
        return "It is not in recovery, although another node is the primary.";
    case down_reason::stale_timeline:
        return "It is a primary of the past: make it a standby of the present one.";
    case down_reason::foreign_system: return "It belongs to another cluster.";
    default: return {};
    }
}

}  // namespace

outcome cluster_state::refuses_detach(int node) const
{
    if (node < 0 || static_cast<std::size_t>(node) >= records_.size())
        return out_of_range("degenerate backend", node, records_.size());
    const auto* const at = find(node);
    if (!at) return not_detachable(node, node_status::unused);
    if (at->config.disallow_failover) {
        return refusal{.message = fmt::format("degenerate backend request for node_id: {} from pid "
                                              "[{}] is canceled because failover is disallowed on "
                                              "the node",
                                              node, ::getpid())};
    }
    if (at->is_detached) return not_detachable(node, node_status::down);
    return std::nullopt;
}

outcome cluster_state::detach(int node, moment when)
{
    if (auto refused = refuses_detach(node)) return refused;
    auto& at = *find(node);
    at.is_detached = true;
    at.is_draining = false;
    if (!is_raw() && flagged_primary() < 0 && node == primary_) vacated_ = node;
    tell(cluster_event::kind::node_detached, at);
    settle(when);
    publish_if_changed(when.wall);
    return std::nullopt;
}

outcome cluster_state::drain(int node, moment when)
{
    if (auto refused = refuses_detach(node)) return refused;
    find(node)->is_draining = true;
    publish_if_changed(when.wall);
    return std::nullopt;
}

outcome cluster_state::attach(int node, moment when)
{
    if (node < 0 || static_cast<std::size_t>(node) >= records_.size())
        return out_of_range("failback", node, records_.size());
    auto* const at = find(node);
    if (!at) return not_attachable(node, node_status::unused);
    const auto status = status_of(*at);
    const bool is_valid = status != node_status::down;
    if (is_raw() && is_valid && !at->is_draining) return not_attachable(node, status);
    // What it was before it was lost says nothing of what it is when it is back.
    const bool is_seen = !at->is_down && at->look.found == verdict::answered;
    auto flaw = is_seen ? flaw_of(*at) : down_reason::none;
    if (is_seen && at->is_superseded && !at->facts.in_recovery) flaw = down_reason::stale_timeline;
    // Where nobody else is there, another cluster may have taken the place of all of ours.
    const bool is_heir = flaw == down_reason::foreign_system && !home_answers();
    if (auto text = text_of_flaw(flaw); !text.empty() && !is_heir)
        return not_attachable(node, status, std::move(text));

    at->is_draining = false;
    if (is_valid) {
        publish_if_changed(when.wall);
        return std::nullopt;
    }
    at->is_detached = at->is_replaced = at->is_kept_away = false;
    // Who has lost its place to another one serves as soon as it streams from there.
    if (!at->is_superseded) at->is_remembered = false;
    at->was_connected = false;
    tell(cluster_event::kind::node_attached, *at);
    bring_back(*at, true);
    // Raw mode: the lowest id is the main node.
    if (is_raw() && node < main_ && is_usable(node)) main_ = node;
    settle(when);
    publish_if_changed(when.wall);
    return std::nullopt;
}

void cluster_state::leave(int primary, moment when)
{
    leaving_ = primary;
    publish_if_changed(when.wall);
}

void cluster_state::put_aside(int node, moment when)
{
    auto* const at = find(node);
    if (!at) return;
    at->is_remembered = at->is_superseded = true;
    at->is_draining = false;
    leaving_ = -1;
    settle(when);
    publish_if_changed(when.wall);
}

void cluster_state::restore(int node, moment when)
{
    leaving_ = -1;
    if (auto* const at = find(node); at && at->is_superseded)
        at->is_remembered = at->is_superseded = false;
    settle(when);
    publish_if_changed(when.wall);
}

}  // namespace pgtorii::ha
