#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/route/balancer.hpp"

namespace pgtorii::core {

// Applies the routing rules to a session's statements, and chooses their nodes.

/// Returns true if a statement routed for this reason may be tried on any standby.
inline bool is_read_for_any_standby(routing::reason reason)
{
    return reason == routing::reason::read_balanced || reason == routing::reason::catalog_unknown;
}
/// Returns the catalog facts for routing `facts`, or null if they are unknown or not needed.
const routing::catalog_facts* catalog_of(session_state& session,
                                         const routing::query_facts_ptr& facts,
                                         const routing::query_facts_ptr& prepared);
/// Decides where a statement may go.
routing::decision decide_route(session_state& session, const routing::query_facts_ptr& facts,
                               std::string_view sql, bool is_extended);
/// Chooses the node for a decision.
request_route resolve(session_state& session, routing::decision decision);
/// Returns true if a read could use a standby or the cache, unless user code has changed a setting
/// on the primary.
bool wants_primary_checked(session_state& session, const request_route& route);
/// Returns true if user code may have changed a setting on a standby. Every later statement must
/// see such a change.
bool has_standby_to_check(const transaction& transaction, const checkout& checkout);
/// Returns true if the primary or a standby needs a state check before this request.
bool must_check_state(session_state& session, const request_route& route);
/// Returns true if the route may change after a state check, catalog lookup or wait for a standby.
bool must_wait(session_state& session, const request_route& route);
/// Returns true for an EXPLAIN (ROUTE) that must be answered although catalog facts are still
/// missing.
bool must_answer_locally(const session_work& work, const request_route& route);
/// Returns true if the transaction has failed, and no earlier message of the request can end it.
/// Only the primary is sure to know of the failure: a standby would keep running its portals.
bool is_still_failed(const transaction& transaction, const session_work& work);
/// Returns the standby that has the portals named by FETCH, MOVE, CLOSE or DECLARE (which fails
/// there as a duplicate). Returns -1, meaning the primary, if any of them was not opened by a Bind
/// that has been sent.
int node_of_cursor(const checkout& checkout, const session_work& work,
                   const routing::query_facts& facts);
/// Routes the Query that has been analyzed.
request_route route_query(session_state& session, std::string_view sql);
/// Returns the lines of EXPLAIN (ROUTE): the route of the inner statement, rule by rule.
std::vector<std::string> explain_route(session_state& session);
/// Returns a standby that can serve any read, whatever its weight, or -1.
int fallback_standby(session_state& session);
/// Reroutes a read to a standby while the primary is unavailable; returns false if there is none.
/// That is safe even if the read's names could not be looked up, because a standby rejects writes.
bool reroute_to_standby(session_state& session, request_route& route);
/// Returns true if the primary has changed, or a switchover has begun, during a wait. Nothing may
/// then begin on the old primary, because an apparent read may write.
bool is_route_outdated(const session_state& session, const request_route& route,
                       const server_link& link);

}  // namespace pgtorii::core
