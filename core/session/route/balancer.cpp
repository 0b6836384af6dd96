#include "core/session/route/balancer.hpp"

#include "routing/rules/choose_node.hpp"
#include "routing/sql/mixed_hash.hpp"

#include <algorithm>
#include <random>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns the session's key for rendezvous hashing.
std::uint64_t balance_key(const client& client)
{
    return routing::mixed_hash(static_cast<std::uint64_t>(client.began.time_since_epoch().count()),
                               client.id);
}

const config::redirect_list::entry* redirect_of(const client& client)
{
    return client.rules()->redirect(client.login_user(), client.login_database(),
                                    client.login_application());
}

template <class Predicate>
routing::node_set nodes_where(const ha::cluster_view& view, Predicate is_member)
{
    routing::node_set found;
    for (const auto& node : view.nodes) found[static_cast<std::size_t>(node.id)] = is_member(node);
    return found;
}

/// Returns the standby that has a part of the open transaction or request, or -1. It serves all
/// further reads, which may share a segment with a message for one of its portals.
int joined_standby(route_parts session)
{
    if (!session.transaction().is_open()) return -1;
    const auto& lease = session.lease();
    for (const auto& link : lease.links) {
        if (link->node() != lease.main_node() &&
            (link->residue.has(residue::read_transaction) || link->ledger.awaits_sync()))
            return link->node();
    }
    return -1;
}

/// Returns true for a standby that may take the reads of another one.
bool may_substitute(route_parts session, const ha::node_view& node)
{
    return node.id != session.cluster().view->primary && node.weight > 0 && !node.is_closed &&
           is_fit(session.cluster(), session.lease(), node.id) &&
           !session.client().rules()->is_late(node);
}

/// The session's load balance node: drawn when it begins, when the last one is not fit any more,
/// and for each statement outside of transactions under statement_level_load_balance.
void choose_balanced_node(route_parts session)
{
    auto& client = session.client();
    auto& home = session.home();
    // Inside a transaction the reader that has joined goes on: another one would be one more
    // participant.
    const bool draws_anew = client.settings->statement_level_load_balance &&
                            session.transaction().status() == 'I' &&
                            !session.transaction().is_in_unit();
    const auto draw = [&home] {
        return std::uniform_real_distribution<double>{0.0, 1.0}(home.random);
    };
    if ((draws_anew && !std::exchange(session.work().way.has_drawn, true)) ||
        !is_fit(session.cluster(), session.lease(), session.lease().balanced_node)) {
        const auto* const wish = client.rules()->redirect(
            client.login_user(), client.login_database(), client.login_application());
        session.lease().balanced_node = routing::choose_node(*session.cluster().view, wish, draw());
    }
    if (!client.settings->prefer_lower_delay_standby || session.transaction().status() != 'I' ||
        !is_fit(session.cluster(), session.lease(), session.lease().balanced_node))
        return;
    const auto& node =
        session.cluster().view->nodes[static_cast<std::size_t>(session.lease().balanced_node)];
    if (node.id == session.cluster().view->primary || !client.rules()->is_late(node)) return;
    const int nearer =
        routing::choose_least_delayed(*session.cluster().view, *client.rules(), draw());
    if (nearer >= 0) session.lease().balanced_node = nearer;
}

}  // namespace

bool is_fit(cluster_context& cluster, const lease& lease, int node)
{
    return node >= 0 && static_cast<std::size_t>(node) < cluster.view->nodes.size() &&
           cluster.view->nodes[static_cast<std::size_t>(node)].is_valid() &&
           node != cluster.view->leaving && !lease.avoids(node);
}

bool choose_reader(route_parts session)
{
    choose_balanced_node(session);
    auto& way = session.work().way;
    auto& cluster = session.cluster();
    const int joined = joined_standby(session);
    way.reader_node = joined >= 0 ? joined : session.lease().balanced_node;
    if (way.needed_ticket == 0 || cluster.has_replayed(way.reader_node, way.needed_ticket))
        return true;
    if (joined >= 0) return false;
    const auto excluded = nodes_where(*cluster.view, [&](const ha::node_view& node) {
        return !may_substitute(session, node) || !cluster.has_replayed(node.id, way.needed_ticket);
    });
    const int other = routing::choose_node_by_key(*cluster.view, nullptr,
                                                  balance_key(session.client()), excluded);
    if (other < 0 || excluded[static_cast<std::size_t>(other)]) return false;
    way.reader_node = other;
    return true;
}

bool waits_for_replay(route_parts session)
{
    const auto& settings = *session.client().settings;
    const auto& cluster = session.cluster();
    const auto& view = *cluster.view;
    const bool is_asked_for = settings.has_causal_reads_timeout;
    if (!is_asked_for && view.is_valid(view.primary)) {
        const auto& primary = view.nodes[static_cast<std::size_t>(view.primary)];
        if (primary.weight > 0 && !primary.is_closed && !primary.is_doubtful) return false;
    }
    const bool may_change = joined_standby(session) < 0;
    return std::ranges::any_of(view.nodes, [&](const ha::node_view& node) {
        const bool may_serve = node.id == session.work().way.reader_node ||
                               (may_change && may_substitute(session, node));
        return may_serve && node.is_valid() && !node.may_be_several && node.replay_lsn != 0 &&
               (is_asked_for ||
                cluster.causal.progress_of(node.id).lag < settings.causal_reads_timeout);
    });
}

bool may_overflow_to(route_parts session, int node)
{
    const auto& settings = *session.client().settings;
    const auto& cluster = session.cluster();
    // A session that keeps to one node relies on never seeing older data than before.
    const bool may_change =
        settings.statement_level_load_balance || settings.causal_reads == config::causality::global;
    if (!may_change || !cluster.view->is_valid(node) || joined_standby(session) >= 0 ||
        !may_substitute(session, cluster.view->nodes[static_cast<std::size_t>(node)]))
        return false;
    const auto* const wish = redirect_of(session.client());
    return (!wish || wish->target != config::redirect_target::node) &&
           cluster.has_replayed(node, session.work().way.needed_ticket);
}

}  // namespace pgtorii::core
