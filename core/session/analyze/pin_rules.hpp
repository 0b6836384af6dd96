#pragma once

#include "core/session/parts/session_state.hpp"
#include "routing/effects/statement_effects.hpp"

#include <span>

namespace pgtorii::core {

// Decides what happens when a statement may leave state that cannot be replayed: the session is
// pinned to the server connection, or other sessions may not use the connection.

using pin_end = pinning::pin_end;

/// Records that the session may have state on the primary, and makes it keep its server connections
/// between transactions. Called when a statement is sent, since even a failed one may leave a lock.
void pin(session_state& session, const char* reason, pin_end until = pin_end::discard,
         std::uint8_t state_kinds = pinning::anything);
/// Returns what ends a pin for unknown code, according to pin_unknown_functions.
pin_end unpin_condition_for_unknown_function(const client& client);
/// Pins the session to its connections if its routing::session_tracker has found that an unknown
/// statement may have run.
void pin_if_tracker_pinned(session_state& session);
/// Shows in SHOW POOL_PINS why the session's reads stay on the primary, for as long as they do.
void show_read_pin(session_state& session);

/// Records the state that a statement with these effects may leave on `server`, and pins the
/// session for it.
void note_effects(session_state& session, server_connection& server,
                  const routing::statement_effects& found);
/// Records the custom settings that a statement defines on `server`, and whether it may end a pin.
void note_defined_settings(session_state& session, server_connection& server,
                           const routing::statement_facts& facts);
/// Records the custom settings that set_config() defines through Bind parameters.
void note_bound_settings(session_state& session, server_connection& server,
                         const prepared_statement& executed);

/// Records what a query does to the session's temporary tables. Call it after note_effects().
void note_temporary_ddl(session_record& record, const routing::query_facts& text);
/// Handles the end of a transaction on `server`, which has reported `status`. Returns true if the
/// client's ReadyForQuery must wait until the server has been asked for catalog changes.
bool review_transaction_effects(session_state& session, server_connection& server, char status);
/// Records that the DDL of the transaction has been rolled back.
void withdraw_ddl(session_state& session);
/// Takes back the pin and the catalog changes that were assumed for a transaction's only statement,
/// because the server has rejected it before running it.
void withdraw_effects(session_state& session, server_connection& server);
/// Reports the DDL of a transaction to the catalog cache, before the client gets ReadyForQuery.
void publish_ddl(session_state& session, bool has_ended, char status);
/// Returns true if one of the session's servers may have unrecorded settings.
bool has_unknown_state(const checkout& checkout, const pending_effects& effects);
/// Returns true if a request may start a state check on the primary. With shared connections that
/// is only inside a transaction or after a deferral: otherwise the check runs as soon as the client
/// pauses.
bool may_check_primary(const session_state& session);
/// Returns the names of other sessions' statements on `server` that this text may name or list.
std::vector<std::string> foreign_statements(const session_record& record, const checkout& checkout,
                                            const session_work& work,
                                            const server_connection& server,
                                            const routing::query_facts& facts);

/// Pins the session for state that a completed statement has left on this server only.
/// `has_taken_effect`: a LISTEN or LOAD has taken effect.
void pin_for_completed(session_state& session, const server_connection& server,
                       const routing::statement_facts& facts, bool has_taken_effect);
/// Pins the session if a text that pgtorii could not parse may have set a custom setting. Call it
/// once the server has begun to run the text.
void pin_for_unparsed_text(session_state& session, server_connection& server,
                           const routing::statement_facts& facts);

}  // namespace pgtorii::core
