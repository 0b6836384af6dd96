#pragma once

#include "core/session/analyze/analyze.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/route/balancer.hpp"

// The third stage: chooses the node of a request. The rules are in routing/rules/decide.cpp.

namespace pgtorii::core {

/// Chooses the node for a decision.
request_route resolve(session_state& session, routing::decision decision);

/// Decides where a statement may go.
routing::decision decide_route(session_state& session, const routing::query_facts_ptr& facts,
                               std::string_view sql, bool is_extended);

/// Routes the Query that has been analyzed.
request_route route_query(session_state& session, std::string_view sql);

/// Decodes a segment into client_request::items and routes it to one node, which is a standby only
/// if every statement allows that. Cuts the segment where a single node cannot serve it.
request_route route_extended(session_state& session, request_framing& framing);

/// Starts the routing of a new request. Its later segments (parts for one node), and routing after
/// a wait, go on from there. `ahead_bytes` is the size of a pipelined request that follows the
/// current one.
inline void begin_routing(session_state& session, std::size_t ahead_bytes = 0)
{
    auto& request = session.work().request;
    request.has_waited = request.has_chosen_node = request.has_checked_state =
        request.has_checked_memcached = request.may_wait_for_replay = false;
    request.catalog_revision = session.client.catalog().revision();
    session.causal.take_ticket(session.record.tracker, ahead_bytes);
}

/// Shortens `framing` to its first segment if no single node can serve all of it. The route is
/// final unless must_wait() returns true for it.
inline request_route route_request(session_state& session, request_framing& framing,
                                   const analyzed_request& analyzed)
{
    using enum analyzed_request::kind;
    session.work().request.needed_ticket = 0;
    switch (analyzed.what) {
    case query: return route_query(session, analyzed.sql);
    case long_query: return resolve(session, {routing::target::primary, routing::reason::unparsed});
    case single_statement:
        return resolve(session,
                       decide_route(session, session.work().request.facts, analyzed.sql, true));
    case messages: break;
    }
    return route_extended(session, framing);
}

/// Analyzes and routes a segment, or a request that has waited.
inline request_route analyze_and_route(session_state& session, request_framing& framing)
{
    return route_request(session, framing, analyze_request(session, framing));
}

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
                       const server_connection& server);

// Routing rules for statements that share a transaction with others.

/// Returns why the Bind of a read in a transaction block or a pipeline needs the primary, or
/// read_balanced. `has_end`: the Sync of its request has arrived.
routing::reason bind_route_reason(session_state& session, const request_message& bind,
                                  bool has_end);

// Spares the primary the SETs with which applications begin each session, for
// load_balance_driver_transactions. Until the session first writes, they run on its standby. The
// primary gets them by the usual replay, if it is ever needed.

/// Returns true between transactions, until the session first writes.
inline bool is_setting_up(const session_state& session)
{
    return session.client.settings->load_balance_driver_transactions &&
           !session.record.tracker.has_session_written() && session.transaction.status() == 'I';
}

/// Sends a request to the session's standby if it only makes settings that every server accepts
/// alike.
void route_setup(session_state& session, const request_framing& framing, request_route& route);

// Makes the route of a read independent of how its driver packs and times the messages, for
// load_balance_driver_transactions.
//
// Inside a transaction block, a Sync only asks for ReadyForQuery and ends the skipping of messages
// after an error. So pgtorii may insert one, if it withholds the ReadyForQuery and does the
// skipping itself (client_stream::end_request). Each part is then a request like any other.

/// Returns true if split_batch() may shorten the request.
inline bool may_be_batch(const session_state& session, const request_framing& framing)
{
    return framing.type == request_framing::kind::extended &&
           (session.client.settings->load_balance_driver_transactions ||
            session.transaction.status() == 'T' || session.record.tracker.has_standby_snapshot());
}

/// Shortens `framing` so that its reads share no request with a statement that only the primary
/// can run: a BEGIN, setting or savepoint before them, or anything after them. Also separates a
/// Query from the Close messages before it. In any configuration, splits after a SET TRANSACTION or
/// LOCK that a prepared statement follows.
void split_batch(session_state& session, request_framing& framing);

/// Returns true if the incomplete request in the input has nothing that the client could notice
/// before its Sync, except an error. Such a request is better served whole.
bool may_await_sync(const session_state& session);

}  // namespace pgtorii::core
