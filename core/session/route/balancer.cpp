#include "core/session/route/balancer.hpp"

#include "routing/sql/mixed_hash.hpp"

#include <algorithm>
#include <optional>
#include <random>
#include <utility>

namespace pgtorii::core {

namespace {

const config::redirect_list::entry* redirect_of(const client& client)
{
    return client.rules()->redirect(client.login_user(), client.login_database(),
                                    client.login_application());
}

/// Returns the standby that has a part of the open transaction or request, or -1. It serves all
/// further reads, which may arrive together with a message for one of its portals.
int joined_standby(session_state& session)
{
    if (!session.transaction.is_open()) return -1;
    const auto& checkout = session.checkout;
    const auto& work = session.work();
    if (work.pipeline && work.progress.node() != checkout.main_node()) return work.progress.node();
    for (const auto& server : checkout.connections) {
        if (server->node() != checkout.main_node() &&
            (server->residue.has(residue::read_transaction) || server->ledger.awaits_sync()))
            return server->node();
    }
    return -1;
}

/// Returns true for a standby that may take the reads of another one.
bool may_substitute(session_state& session, const ha::node_view& node)
{
    return node.id != session.cluster().view->primary && node.weight > 0 && !node.is_closed &&
           can_serve_reads(session.cluster(), session.checkout, node.id) &&
           !session.client.rules()->is_late(node);
}

routing::node_set unusable_nodes(session_state& session)
{
    return routing::nodes_where(*session.cluster().view, [&](const ha::node_view& node) {
        return !can_serve_reads(session.cluster(), session.checkout, node.id);
    });
}

double random_fraction(worker_context& worker)
{
    return std::uniform_real_distribution<double>{0.0, 1.0}(worker.random);
}

/// Returns true if this read may leave the node that was chosen for it.
bool may_change_node(session_state& session)
{
    const auto& settings = *session.client.settings;
    // A session that keeps to one node relies on never seeing older data than before.
    if (has_fixed_node(settings) && settings.causal_reads < config::causality::global) return false;
    const auto* const redirect = redirect_of(session.client);
    return joined_standby(session) < 0 &&
           (!redirect || redirect->target != config::redirect_target::node);
}

/// Draws two nodes by weight. The second wins only if it is less busy, so the weights apply to idle
/// nodes, and a failing node never gets more than its weight.
int choose_least_busy(session_state& session)
{
    auto& worker = session.worker();
    auto& cluster = session.cluster();
    const auto& view = *cluster.view;
    const auto* const redirect = redirect_of(session.client);
    const std::uint64_t key = worker.random();
    auto excluded =
        unusable_nodes(session) | routing::nodes_where(view, [&](const ha::node_view& node) {
            return node.id != view.primary && session.client.rules()->is_late(node);
        });
    const int first = routing::choose_node_by_key(view, redirect, key, excluded);
    if (first < 0 || (redirect && redirect->target != config::redirect_target::standby))
        return first;
    excluded.set(static_cast<std::size_t>(first));
    const int second = routing::choose_node_by_key(view, redirect, key, excluded);
    const auto weight_of = [&view](int node) { return view.at(node).weight; };
    // Without a second candidate, the choice falls back to the primary.
    if (excluded[static_cast<std::size_t>(second)] || weight_of(second) <= 0 ||
        (redirect && second == view.primary))
        return first;
    const auto running_on = [&worker](int node) {
        return static_cast<double>(worker.services.figures.busy_count(node));
    };
    const bool is_less_busy =
        running_on(second) * weight_of(first) < running_on(first) * weight_of(second);
    return is_less_busy && !cluster.failures.is_failing(cluster.counters, second, worker.loop.now())
               ? second
               : first;
}

void choose_new_node(session_state& session)
{
    const auto& client = session.client;
    auto& cluster = session.cluster();
    auto& checkout = session.checkout;
    checkout.balance_review.settle(cluster.balance_epoch());
    if (client.settings->load_balance_policy == config::balance_policy::least_busy) {
        checkout.balanced_node = choose_least_busy(session);
    } else if (client.settings->statement_level_load_balance) {
        checkout.balanced_node = routing::choose_node(*cluster.view, redirect_of(client),
                                                      random_fraction(client.worker));
    } else {
        checkout.balanced_node = assigned_node(client);
        if (!can_serve_reads(cluster, checkout, checkout.balanced_node))
            use_substitute(session, assigned_node(client, unusable_nodes(session)));
    }
}

/// Makes the changes of the load balance node that need no wait. The others are in
/// review_balanced_node().
void choose_balanced_node(session_state& session)
{
    const auto& client = session.client;
    auto& cluster = session.cluster();
    const auto& checkout = session.checkout;
    const bool chooses_again = !has_fixed_node(*client.settings) &&
                               !session.transaction.is_open() &&
                               !std::exchange(session.work().request.has_chosen_node, true);
    if (chooses_again || !can_serve_reads(cluster, checkout, checkout.balanced_node))
        choose_new_node(session);
    if (!client.settings->prefer_lower_delay_standby || session.transaction.status() != 'I' ||
        !can_serve_reads(cluster, checkout, checkout.balanced_node))
        return;
    const auto& node = cluster.view->at(checkout.balanced_node);
    if (node.id == cluster.view->primary || !client.rules()->is_late(node)) return;
    const int least_delayed = routing::choose_least_delayed(*cluster.view, *client.rules(),
                                                            random_fraction(client.worker));
    if (least_delayed >= 0) use_substitute(session, least_delayed);
}

bool has_replay_lsn(session_state& session, const ha::node_view& node)
{
    return node.is_valid() && !node.may_be_several && node.replay_lsn != 0 &&
           !is_on_other_server(session, node.id);
}

/// With causal_reads = cluster, every standby lacks a new commit for a moment. The first to report
/// it must not take the reads of all others.
bool awaits_own_standby(session_state& session)
{
    const auto& cluster = session.cluster();
    const auto& request = session.work().request;
    if (!session.causal.is_cluster_wide() || request.has_waited ||
        !cluster.view->is_valid(request.read_node) ||
        !has_replay_lsn(session, cluster.view->at(request.read_node)))
        return false;
    const auto& settings = *session.client.settings;
    const auto* const redirect = redirect_of(session.client);
    const auto limit = redirect && redirect->target == config::redirect_target::node
                           ? settings.causal_reads_timeout
                           : std::min(settings.causal_reads_timeout, settings.causal_reads_poll);
    const auto progress = cluster.causal.progress_of(request.read_node);
    return std::max(progress.lag, progress.previous_lag) < limit;
}

/// Returns a substitute for a standby that has not replayed a needed commit, or -1. It is not
/// inlined, because most reads do not need it.
[[gnu::noinline]] int choose_substitute(session_state& session, const routing::node_set& excluded)
{
    if (awaits_own_standby(session)) return -1;
    return routing::choose_node_by_key(*session.cluster().view, nullptr,
                                       balance_key(session.client), excluded);
}

/// Returns the least lag of the standbys that could serve the read, or nullopt if there is none.
std::optional<clock::duration> least_lag(session_state& session, bool counts_previous)
{
    const auto& cluster = session.cluster();
    const bool may_change = joined_standby(session) < 0;
    std::optional<clock::duration> least;
    for (const auto& node : cluster.view->nodes) {
        const bool may_serve = node.id == session.work().request.read_node ||
                               (may_change && may_substitute(session, node));
        if (!may_serve || !has_replay_lsn(session, node)) continue;
        const auto progress = cluster.causal.progress_of(node.id);
        const auto lag =
            counts_previous ? std::max(progress.lag, progress.previous_lag) : progress.lag;
        least = std::min(lag, least.value_or(lag));
    }
    return least;
}

/// With causal_reads = cluster no standby is known to be current without a new reading of the LSNs.
/// Returns true if the read waits for that, whatever the weights.
bool waits_for_sample(session_state& session)
{
    auto& board = session.cluster().causal;
    const auto ticket = session.work().request.needed_ticket;
    const auto primary = board.primary();
    // Even a slow standby serves the read if the primary's next reading shows no new commit.
    const auto lag = least_lag(session, primary.ticket >= ticket);
    if (!lag) return false;
    const bool waits = primary.is_available && *lag < session.client.settings->causal_reads_timeout;
    if (waits)
        board.hurry(ticket);
    else
        board.issue(ticket);  // to detect when waiting becomes useful again
    return waits;
}

}  // namespace

std::uint64_t balance_key(const client& client)
{
    return routing::mixed_hash(static_cast<std::uint64_t>(client.began.time_since_epoch().count()),
                               client.id);
}

int assigned_node(const client& client, const routing::node_set& excluded)
{
    return routing::choose_node_by_key(*client.cluster().view, redirect_of(client),
                                       balance_key(client), excluded);
}

bool can_serve_reads(cluster_context& cluster, const checkout& checkout, int node)
{
    return node >= 0 && static_cast<std::size_t>(node) < cluster.view->nodes.size() &&
           cluster.view->at(node).is_valid() && node != cluster.view->leaving &&
           !checkout.avoids(node);
}

void use_substitute(session_state& session, int node)
{
    session.checkout.balanced_node = node;
    session.checkout.balance_review.postpone(session.cluster().balance_epoch(),
                                             session.now() + std::chrono::seconds{1});
}

bool is_on_other_server(session_state& session, int node)
{
    const auto* const held = session.checkout.connection_to(node);
    return held && !session.cluster().is_position_known(*held);
}

bool has_needed_commits(session_state& session, int node)
{
    const auto ticket = session.work().request.needed_ticket;
    return ticket == 0 ||
           (session.cluster().has_replayed(node, ticket) && !is_on_other_server(session, node));
}

bool choose_read_node(session_state& session)
{
    choose_balanced_node(session);
    auto& request = session.work().request;
    auto& cluster = session.cluster();
    const int joined = joined_standby(session);
    request.read_node = joined >= 0 ? joined : session.checkout.balanced_node;
    if (request.needed_ticket == 0 || has_needed_commits(session, request.read_node)) return true;
    if (joined >= 0) return false;
    const auto excluded = routing::nodes_where(*cluster.view, [&](const ha::node_view& node) {
        return !may_substitute(session, node) || !has_needed_commits(session, node.id);
    });
    const int other = choose_substitute(session, excluded);
    if (other < 0 || excluded[static_cast<std::size_t>(other)]) return false;
    request.read_node = other;
    return true;
}

bool waits_for_replay(session_state& session)
{
    if (session.causal.is_cluster_wide()) return waits_for_sample(session);
    // A logical timestamp (ticket) reserved before a reload turned off causal_reads = cluster may
    // not have been issued yet.
    session.cluster().causal.issue(session.work().request.needed_ticket);
    const auto& settings = *session.client.settings;
    const auto& cluster = session.cluster();
    const auto& view = *cluster.view;
    const auto lag = least_lag(session, false);
    if (!lag || settings.has_causal_reads_timeout) return lag.has_value();
    const auto* const primary = view.is_valid(view.primary) ? &view.at(view.primary) : nullptr;
    const bool primary_takes_reads =
        primary && primary->weight > 0 && !primary->is_closed && !primary->is_doubtful;
    // The first query of a REPEATABLE READ transaction needs all writes, and decides for all its
    // reads.
    if (!primary_takes_reads || session.record.tracker.is_repeatable_read())
        return *lag < settings.causal_reads_timeout;
    // A standby that keeps up has most likely replayed the commit, and only the next sample is
    // missing.
    if (!settings.load_balance_driver_transactions || *lag >= settings.causal_reads_poll)
        return false;
    // A wait in a transaction block can keep all its reads off the primary.
    return session.transaction.is_open() || session.work().request.may_wait_for_replay ||
           session.cluster().causal.admit_optional_wait(session.now());
}

bool may_overflow_to(session_state& session, int node)
{
    const auto& cluster = session.cluster();
    return may_change_node(session) && cluster.view->is_valid(node) &&
           may_substitute(session, cluster.view->at(node)) && has_needed_commits(session, node);
}

int standby_for_setup(session_state& session)
{
    auto& cluster = session.cluster();
    const auto& client = session.client;
    const int own = session.work().request.read_node;
    if (own != session.checkout.main_node()) return own;
    if (!session.checkout.shares_connections() || redirect_of(client)) return -1;
    const auto excluded = routing::nodes_where(*cluster.view, [&](const ha::node_view& node) {
        return !may_substitute(session, node) ||
               cluster.links.account_of(*client.pool, node.id).is_contended();
    });
    const int other =
        routing::choose_node_by_key(*cluster.view, nullptr, balance_key(client), excluded);
    return other < 0 || excluded[static_cast<std::size_t>(other)] ? -1 : other;
}

bool needs_proof_to_overflow(session_state& session)
{
    return has_fixed_node(*session.client.settings) && !session.causal.is_cluster_wide();
}

int choose_if_congested(session_state& session, int standby)
{
    if (!may_change_node(session)) return standby;
    auto& cluster = session.cluster();
    const auto& view = *cluster.view;
    const auto& figures = session.worker().services.figures;
    const auto running = static_cast<double>(figures.busy_count(standby));
    const double weight = view.at(standby).weight;
    if (2 * running < session.client.settings->num_init_children || weight <= 0) return standby;
    int best = standby;
    double least = running / weight;
    for (const auto& node : view.nodes) {
        const bool may_serve =
            node.id == view.primary
                ? node.weight > 0 && !redirect_of(session.client)
                : !needs_proof_to_overflow(session) && may_overflow_to(session, node.id);
        if (!may_serve) continue;
        const double load = static_cast<double>(figures.busy_count(node.id) + 1) / node.weight;
        if (load <= least &&
            !cluster.failures.is_failing(cluster.counters, node.id, session.now())) {
            best = node.id;
            least = load;
        }
    }
    return best;
}

}  // namespace pgtorii::core
