#include "core/session/checkout/rebalancing.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/route/router.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// When load balancing changes, sessions move to their new nodes gradually over this time, because
/// the new node's cache may be cold.
constexpr std::chrono::milliseconds move_period{3000};
/// A session's first wait for its new node to catch up is short, because the lag of the new node
/// may not be known yet.
constexpr std::chrono::milliseconds first_move_wait{50};
constexpr std::chrono::milliseconds move_wait_max{1000};

clock::time_point earliest_move(const client& client)
{
    const auto hash = static_cast<std::int64_t>(balance_key(client) >> 32U);
    return client.cluster().balance_changed_at() + std::chrono::milliseconds{hash} % move_period;
}

/// Returns true if `to` lags too far behind `from` for a wait to succeed.
bool is_far_behind(const cluster_context& cluster, int to, int from)
{
    auto own_lag = cluster.causal.progress_of(from).lag;
    if (own_lag == ha::causal_board::unknown_lag) own_lag = {};
    return cluster.causal.progress_of(to).lag - own_lag > move_wait_max * 3 / 4;
}

/// Aurora's discovered readers report no LSN, and take the place of its reader endpoint.
bool is_reader_endpoint(const ha::cluster_view& view, int node)
{
    const auto& server = view.at(node);
    return server.may_be_several || (server.is_discovered && server.replay_lsn == 0);
}

/// Returns the best node that the session could move to, which may be its current one.
int choose_destination(session_state& session, int assigned)
{
    auto& cluster = session.cluster();
    const auto& client = session.client;
    const auto& view = *cluster.view;
    const int from = session.checkout.balanced_node;
    const bool has_positions =
        client.settings->backend_clustering_mode == config::clustering_mode::streaming_replication;
    const auto excluded = routing::nodes_where(view, [&](const ha::node_view& node) {
        if (!can_serve_reads(cluster, session.checkout, node.id) || node.is_closed) return true;
        if (node.id == from || node.id == view.primary) return false;
        return !has_positions || client.rules()->is_late(node) ||
               (!is_reader_endpoint(view, node.id) && is_far_behind(cluster, node.id, from));
    });
    const int to = assigned_node(client, excluded);
    const auto index = static_cast<std::size_t>(to);
    // The primary takes no additional sessions for a standby that merely lags.
    return excluded[index] || (to != assigned && to == view.primary) ? from : to;
}

/// Returns true once `to` has replayed the LSN of the primary or of `from`, sampled after the
/// session's last read. The session must pause for that: under constant writes, each further read
/// could see something newer.
task<bool> wait_until_caught_up(client& client, int to, int from, clock::duration limit)
{
    auto& cluster = client.cluster();
    const auto epoch = cluster.balance_epoch();
    const auto until = cluster.loop.now() + limit;
    const auto ticket = cluster.causal.request();
    // The primary serves the reads of a standby that lags too much.
    const bool has_read_there = !is_reader_endpoint(*cluster.view, from) &&
                                !client.rules()->is_late(cluster.view->at(from));
    std::uint64_t seen_lsn = 0;
    do {
        if (cluster.balance_epoch() != epoch) break;
        cluster.add_causal_waiter(client.id);
        const auto old = cluster.causal.progress_of(from);
        if (seen_lsn == 0 && old.sampled >= ticket && has_read_there) seen_lsn = old.lsn;
        const auto next = cluster.causal.progress_of(to);
        if (next.replayed >= ticket || (seen_lsn != 0 && next.lsn >= seen_lsn)) co_return true;
        if (cluster.loop.now() >= until || is_far_behind(cluster, to, from)) break;
    } while (co_await client.wait_for_event(event_causal, until - cluster.loop.now()));
    co_return false;
}

void move_session(session_state& session, int to)
{
    auto& checkout = session.checkout;
    auto* const old = checkout.connection_to(std::exchange(checkout.balanced_node, to));
    // A former primary may have state of the session, whose loss must be reported.
    if (old && old != checkout.main_connection() && !checkout.shares_connections() &&
        old->node() != session.pinning.state_node())
        drop_connection(session, *old);
}

}  // namespace

task<bool> catch_up(client& client, int to, int from)
{
    return wait_until_caught_up(client, to, from, first_move_wait);
}

task<> review_balanced_node(session_state& session)
{
    auto& client = session.client;
    auto& cluster = session.cluster();
    auto& checkout = session.checkout;
    auto& review = checkout.balance_review;
    const auto epoch = cluster.balance_epoch();
    const int from = checkout.balanced_node;
    const int assigned = assigned_node(client);
    // The router replaces a node that cannot serve reads by itself.
    if (assigned == from || !can_serve_reads(cluster, checkout, from) ||
        !has_fixed_node(*client.settings) || !client.rules()->is_balancing() ||
        checkout.is_exclusive)
        co_return review.settle(epoch);
    if (const auto earliest = earliest_move(client); cluster.loop.now() < earliest)
        co_return review.postpone(epoch, earliest);
    review.postpone(epoch, cluster.loop.now() + std::chrono::seconds{1});
    if (cluster.view->primary < 0 || has_standby_to_check(session.transaction, checkout)) co_return;
    const int to = choose_destination(session, assigned);
    if (to != assigned) cluster.causal.want();  // to learn when the assigned node has caught up
    if (to == from) co_return;
    // The replay LSN behind a reader endpoint is never known.
    if (to != cluster.view->primary && !is_reader_endpoint(*cluster.view, to)) {
        const auto limit = review.has_failed_wait() ? move_wait_max : first_move_wait;
        if (!co_await wait_until_caught_up(client, to, from, limit))
            co_return review.back_off(epoch, cluster.loop.now());
    }
    move_session(session, to);
    if (to == assigned) review.settle(epoch);
}

}  // namespace pgtorii::core
