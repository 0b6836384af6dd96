// Before a failover compares the standbys, it stops their WAL receivers. An old primary that still
// runs can then acknowledge no synchronous commit, and no standby gets ahead of the candidate.

#include "ha/failover/plan_steps.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds seal_retry_delay{5};
constexpr std::chrono::seconds fetch_retry_delay{20};

}  // namespace

bool failover_steps::needs_seal(const server_evidence& server) const
{
    if (!server.is_standby() || !server.facts.may_alter_system || server.id() == record_.primary ||
        is_foreign(record_, server.facts))
        return false;
    const auto& node = record_.node(server.id());
    const bool is_member = node.sync == sync_role::member;
    if (is_member && record_.sync.is_owned) return true;
    if (std::ranges::count(step_.fetched, server.id()) > 0) return true;
    // A cascaded standby needs no seal: it gets no more WAL once its upstream is cut off from the
    // old primary.
    const auto* const sender = sender_of(record_, observed_, server);
    return !(sender && sender->is_standby()) && (is_member || node.state != node_state::detached);
}

/// Starts sealing the standbys: cutting them off from the old primary. Returns whether there is an
/// action to wait for.
bool failover_steps::begin_sealing()
{
    if (!rules().seals_standbys()) return false;
    if (step_.seal.empty())
        step_.seal =
            fmt::format("{}.{}", record_.plan.event, when_.wall.time_since_epoch().count());
    for (const auto& each : observed_.servers) {
        if (!needs_seal(each)) continue;
        const bool is_sealed = !each.facts.seal.empty() && each.facts.receiver_pid == 0;
        if (!step_.sealed.contains(each.id())) {
            add_log(config::message_level::log, fmt::format("sealing node {}", each.id()),
                    "It stops receiving WAL from the old primary.");
        } else if (is_sealed || !has_passed(step_.ended + seal_retry_delay)) {
            continue;
        }
        step_.sealed[each.id()] = seal_state::ordered;
        await({.what = failover_order::kind::seal,
               .node = each.id(),
               .text = step_.seal,
               .timeline = record_.timeline});
    }
    return !step_.awaited.empty();
}

/// Lets a candidate stream from a standby that has more WAL but cannot be promoted. The
/// usual rules apply afterwards, whether it has worked or not.
bool failover_steps::begin_fetching(wal_transfer transfer)
{
    if (transfer.to < 0 || !(rules().seals_standbys() || rules().auto_promote) ||
        (std::ranges::count(step_.fetched, transfer.to) > 0 &&
         !has_passed(step_.fetched_at + fetch_retry_delay)))
        return false;
    add_log(config::message_level::log,
            fmt::format("node {} fetches WAL from node {}", transfer.to, transfer.from),
            fmt::format("Node {} has the most WAL, but is not eligible.", transfer.from));
    if (std::ranges::count(record_.moved, transfer.to, &moved_standby::node) == 0)
        record_.moved.push_back({.node = transfer.to,
                                 .candidate = transfer.from,
                                 .host = primary()->config.hostname,
                                 .port = primary()->config.port});
    std::erase(step_.fetched, transfer.to);
    step_.fetched.push_back(transfer.to);
    step_.target_lsn = observed_.find(transfer.from)->facts.received_lsn;
    step_.sealed.erase(transfer.to);
    await({.what = failover_order::kind::follow, .node = transfer.to, .other = transfer.from});
    return true;
}

bool failover_steps::is_fetching_wal()
{
    const auto* const next = step_.target_lsn == 0 ? nullptr : observed_.find(step_.fetched.back());
    if (next && step_.result && step_.result->is_done &&
        next->facts.received_lsn < step_.target_lsn &&
        !has_passed(std::max(step_.ended, next->progress.replayed_at) + probe_timeout)) {
        poll(*next, step_.ended);
        return true;
    }
    if (std::exchange(step_.target_lsn, 0) != 0) step_.fetched_at = when_.now;
    return false;
}

}  // namespace pgtorii::ha
