#pragma once

#include "core/prepared/prepared_statements.hpp"
#include "core/session/parts/session_state.hpp"
#include "protocol/client_messages.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

// Decodes the messages of extended requests.

/// Decodes one message. A malformed message goes to the server unchanged, and the server rejects
/// it.
void decode_message(session_state& session, protocol::frame_header header, std::size_t at,
                    request_message& item);
/// Decodes only the names of a Parse or Bind that is too long to buffer. Such a statement cannot be
/// replayed: it stays on the primary, and its text serves only the log.
request_message decode_message_head(const client& client, const session_record& record,
                                    const session_work& work, protocol::frame_header header);
/// Returns true if the message names a statement or portal of a command that pgtorii answers
/// itself. Call it before apply_message().
bool is_for_command(const session_work& work, const request_message& item);
/// Saves the meaning of a statement name that this message may change, so that it can be restored.
void save_statement_name(session_work& work, const request_message& item);
/// Records the statement or portal that a Parse, Bind or Close creates or removes.
void apply_message(session_work& work, const request_message& item);
/// Returns true if the message changes settings or statement names, on which later messages depend.
bool changes_session_state(const session_record& record, const request_message& item);
/// Returns true while a message that changes settings or statement names is unanswered. Messages
/// that depend on it must wait, or the session might replay the wrong state.
bool has_pending_state_change(session_work& work, const server_connection& server);
/// Returns true if the message names a statement that has another name on server connections.
bool is_renamed(const request_message& item);
/// Returns the statement that the server needs before this message, or null if none is known.
const prepared_statement* required_statement(const request_message& item);
/// Returns the name of required_statement() on the server: the client's own if a duplicate must be
/// rejected.
const std::string& required_statement_name(const request_message& item);

/// Returns a copy of the statement that is specialized for this Bind, if the parameters reveal more
/// about its set_config() calls than the text does. Otherwise returns null.
prepared_ptr bind_settings(session_state& session, const prepared_statement& statement,
                           std::span<const std::byte> bind);

// Learns the parameter types that the server infers for statements, from the Describe that follows
// their Parse.

/// Returns true if the message is a Parse that needs an internal Describe after it. `following` is
/// the client's input after the message, as far as it has arrived.
bool needs_internal_describe(const request_message& item, std::span<const std::byte> following);
/// Records whether a Bind sends binary values for parameters whose types the server has inferred.
/// The statement may be null.
void note_bind_formats(const prepared_ptr& statement, const protocol::bind_names& names,
                       std::span<const std::byte> body);
/// Records the body of a ParameterDescription.
void learn_parameter_types(const client& client, const prepared_statement& statement,
                           std::span<const std::byte> description);
/// Records the parameter types in a server's reply to a Describe.
void on_parameter_description(session_state& session, server_connection& server,
                              const protocol::step& reply, std::span<const std::byte> description);

/// Returns true for the built-in functions that drivers call for large objects. Their descriptors
/// are closed at the end of the transaction. Source: PostgreSQL, pg_proc.dat.
bool is_large_object_function(std::uint32_t function);

}  // namespace pgtorii::core
