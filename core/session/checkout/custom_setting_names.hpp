#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Tracks the names of custom settings ("app.user"), which a server never forgets. A session sees
// all names that it has defined, and no others.

/// Returns true if the current request cannot observe which custom settings a server has defined.
bool cannot_see_custom_settings(const transaction& transaction, const session_work& work);
/// Returns true if the current request only sets local settings, from tables or functions that the
/// catalog shows to read no setting.
bool only_defines_custom_settings(session_state& session);
/// Returns true if the current request could observe custom settings that other sessions defined on
/// `server`. `only_defines` is the result of only_defines_custom_settings().
bool exposes_foreign_settings(const session_state& session, const server_connection& server,
                              bool only_defines = false);
/// Returns true if only recorded settings have run on the primary since BEGIN, and no portal is
/// still needed. Before any other statement, the connection would have been checked for foreign
/// custom settings.
bool has_run_only_settings(const session_state& session, const server_connection& server);
/// Returns true if the client may use a portal on a standby that has run only settings. The unnamed
/// portal of such a statement has run to its end.
bool needs_portal_on(const session_work& work, int node);

/// Returns the custom settings that the database's functions use, or null if the query fails.
runtime::task<custom_settings::known_ptr> query_custom_settings(session_state& session,
                                                                server_connection& server);
/// Returns true if the code that has run on `server` may have defined a custom setting that is not
/// in `names`.
bool may_have_unlisted_settings(const custom_settings::known& names,
                                const server_connection& server);
/// Queries which custom settings a computed set_config() has defined: it may have failed, or not
/// run at all. Requires that no transaction is open. Always returns true: the session continues.
runtime::task<bool> confirm_names(session_state& session);
/// Finds the custom settings that user code may have defined on a server, unseen in the client's
/// SQL. Returns what is known of the database's code, or null if none has run or the
/// query fails.
runtime::task<custom_settings::known_ptr> discover_custom_settings(session_state& session,
                                                                   server_connection& server);

/// If the request calls a function that computes the names of local settings, lets the session take
/// a connection on which such code has run.
void expect_computed_names(session_state& session);

}  // namespace pgtorii::core
