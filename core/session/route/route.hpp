#pragma once

#include "core/session/analyze/analyze.hpp"
#include "core/session/route/extended_router.hpp"
#include "core/session/route/router.hpp"

// The third stage: chooses the node of a request. The rules are in routing/rules/decide.cpp.

namespace pgtorii::core {

/// Starts the routing of a new request. Its later segments (parts for one node), and routing after
/// a wait, go on from there. `ahead_bytes` is the size of a pipelined request that follows the
/// current one.
inline void begin_routing(session_state& session, std::size_t ahead_bytes = 0)
{
    auto& request = session.work().request;
    request.has_waited = request.has_chosen_node = request.has_checked_state =
        request.has_checked_memcached = false;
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

}  // namespace pgtorii::core
