#pragma once

#include "core/session/parts/session_state.hpp"
#include "routing/rules/choose_node.hpp"

// Chooses the node for the reads that the routing rules allow on a standby.

namespace pgtorii::core {

/// Returns true if reads may go to `node`, according to the cluster view and this session.
bool can_serve_reads(cluster_context& cluster, const checkout& checkout, int node);
/// Returns true if a session keeps its load balance node from one transaction to the next.
inline bool has_fixed_node(const config::settings& settings)
{
    return !settings.statement_level_load_balance &&
           settings.load_balance_policy == config::balance_policy::weighted;
}
/// Returns the session's key for rendezvous hashing.
std::uint64_t balance_key(const client& client);
/// Returns the node that the weights and redirect lists give to a session.
int assigned_node(const client& client, const routing::node_set& excluded = {});
/// Returns true if the session's load balance node must be reconsidered before this request.
inline bool must_review_node(session_state& session)
{
    if (!session.checkout.balance_review.is_due(session.cluster().balance_epoch(), session.now()))
        [[likely]]
        return false;
    const auto& facts = session.work().request.facts;
    return !session.transaction.is_open() && facts && !routing::writes_rows(facts->first());
}
/// Returns true if the session's connection to a node reaches a server that is not sampled.
bool is_on_other_server(session_state& session, int node);
/// Returns true if a node has replayed the commits that the request must see. A connection that the
/// session gets later has yet to pass cluster_context::is_position_known().
bool has_needed_commits(session_state& session, int node);
/// Sets routing_state::read_node to the session's load balance node. If that node has not
/// replayed the commits that the read must see, another standby may serve this transaction. Returns
/// false if the chosen node has not replayed them.
bool choose_read_node(session_state& session);
/// Returns true if a read for which no standby is current waits instead of going to the primary.
/// Requests the sample of WAL positions that the read needs.
bool waits_for_replay(session_state& session);
/// Returns true if the routed read may run on this standby when its own standby has no free pool
/// slot.
bool may_overflow_to(session_state& session, int node);
/// Returns true if the session relies on never reading older data than before, which causal reads
/// promise only for the commits through this pgtorii. It may overflow only with catch_up().
bool needs_proof_to_overflow(session_state& session);
/// Moves the session to a substitute node until review_balanced_node() moves it back.
void use_substitute(session_state& session, int node);
/// Returns the least busy node for its weight that may serve the read, if `standby` is running half
/// as many requests as a pool has slots. Otherwise returns `standby`.
int choose_if_congested(session_state& session, int standby);

/// Returns the standby for a SET of the session's set-up, or -1. In transaction pooling, even a
/// session that reads on the primary gets one. Sessions at different stages of their set-up would
/// otherwise keep replacing each other's settings on the primary's connections.
int standby_for_setup(session_state& session);

}  // namespace pgtorii::core
