#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/client_messages.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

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
void on_parameter_description(session_state& session, server_link& link,
                              const protocol::step& reply, std::span<const std::byte> description);

}  // namespace pgtorii::core
