#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <span>
#include <string>
#include <vector>

namespace pgtorii::core {

// Queries servers for unrecorded state that a session may have left. The check runs before the
// connections are released, before another server serves the session, and before the session uses
// the query cache. If it finds nothing, the session is unpinned, and can outlive its connection to
// the primary.
//
// With defer_state_check, the check of the primary may wait for up to a second: see check_deferral.
// Meanwhile the session is treated as one that has state there.

/// Returns true if a state check should run now that the client pauses, unless it is deferred.
bool is_state_check_due(const session_state& session);
/// Returns true if a deferred check can wait no longer, and can run now. Ends the deferral if the
/// check is no longer needed. Requires has_deferred_check().
bool must_run_deferred_check(session_state& session);
/// Queries that answer a session state check ahead of time, in the round trip of the check for
/// catalog changes.
struct state_prefetch {
    std::vector<std::string> queries{};
    std::string full_query{};  ///< The query that `queries` replace.
    listed_settings::source source = listed_settings::source::view;
    bool reads_names = false;  ///< One query lists the custom settings.
    bool is_deferred = false;  ///< There are no queries, because the check will run later.
};
/// Returns no queries unless a session state check will run on `server` after the current request.
/// Defers that check if it can.
state_prefetch due_state_queries(session_state& session, const server_connection& server);
/// Saves the rows of the prefetched queries for the session state check.
void save_state_rows(session_work& work, server_connection& server, state_prefetch sent,
                     std::span<const std::string> rows);
/// Checks the session's servers, and ends the pin if they hold only recorded state.
runtime::task<> check_session_state(session_state& session);
/// Adds settings that functions have changed on a standby to the session's recorded ones. Ends the
/// session if the check fails, because it might otherwise go on as another tenant.
runtime::task<> check_standby_state(session_state& session);
/// Checks the standbys, and the primary if the current request needs that. If the primary has
/// unrecorded state, only the primary can answer reads.
runtime::task<> check_state_for_request(session_state& session, const request_route& route);

// Session pooling with one server, or without load balancing, looks nothing up in the catalog. It
// then cannot know that a trigger or a view has left session state. The catalog is asked only when
// a session has outlived its connection.

/// Ends a session that has just got another connection, unless its database has no such code.
runtime::task<> rule_out_implicit_state(session_state& session, server_connection& server);

}  // namespace pgtorii::core
