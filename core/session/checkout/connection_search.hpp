#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Finds a server connection for a request, waiting and rerouting as necessary.

/// Checks the result of take_slot(). Returns false if the session has no pool slot; the
/// client has then received an error or is gone.
bool has_taken_slot(client& client, lease::slot_outcome outcome);
/// Prepares a connection for `route`, and falls back from an unavailable standby to the primary.
/// Returns null if the client has received an error or is gone.
runtime::task<server_link*> make_link_ready(connection_parts session, unit_route& route);
/// Works like make_link_ready(), and repeats it until the node suits the current cluster view.
runtime::task<server_link*> check_out_link(connection_parts session, unit_route& route);

/// Checks out the next primary for a transaction that is_only_begun(), as a retry of BEGIN would.
/// Returns null if the client is gone or has received an error, which fails the transaction.
runtime::task<server_link*> move_to_next_primary(connection_parts session);

/// Begins a displaced transaction again on the primary, for the analyzed request. Returns false if
/// the client is gone or has received an error, which fails the transaction.
runtime::task<bool> move_transaction(connection_parts session);

}  // namespace pgtorii::core
