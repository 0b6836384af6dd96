#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Lexical settings determine how a server reads a text. User code may change them in the middle of
// a request.

/// Returns `recorded` with an empty statement for each lexical setting that matters to `wanted`,
/// and that user code may have changed. A switch from there sets it in any case.
settings_by_name_ptr with_doubtful_settings(const session_state& session,
                                            const prepared_statement& wanted,
                                            settings_by_name_ptr recorded);
/// Returns true if the switch of settings does not ensure how `server` reads a replayed statement.
bool may_misread_replay(const session_state& session, const server_connection& server,
                        const prepared_statement& statement);
/// A server reports a lexical setting only at the end of a request. If unknown code is involved, a
/// Parse that follows an Execute is therefore preceded by SHOW, which takes no snapshot. Nothing
/// waits for the answer (see note_shown_setting()), so the statement cannot be shared.
void show_lexical_settings(session_state& session, server_connection& server,
                           const request_message& parse);
/// Returns true if the answer of show_lexical_settings() for the statement may be outstanding.
bool may_await_settings(const session_work& work, const prepared_ptr& statement);

}  // namespace pgtorii::core
