#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Finds a server connection for a request, waiting and rerouting as necessary.

/// Checks the result of a wait for a pool slot. Returns false if the session has no pool slot; the
/// client has then received an error or is gone.
bool has_taken_pool_slot(client& client, checkout::pool_slot_outcome outcome);
/// Prepares a connection for `route`, and falls back from an unavailable standby to the primary.
/// Returns null if the client has received an error or is gone. If `request` is given, the
/// connection may still need a reset that can be sent with it.
runtime::task<server_link*> prepare_connection(session_state& session, request_route& route,
                                               const request_framing* request = nullptr);
/// Prepares a connection for `route`, and starts over if the primary changes meanwhile. Returns
/// null if the client has received an error or is gone.
runtime::task<server_link*> check_out_connection(session_state& session, request_route& route,
                                                 const request_framing* request = nullptr);

/// Checks out the next primary for a transaction of which no server has run anything, as a retry of
/// BEGIN would. Returns null if the client is gone or has received an error, which fails the
/// transaction.
runtime::task<server_link*> move_to_next_primary(session_state& session);

/// Restarts on the primary a read-only transaction that has lost its server, for the analyzed
/// request. Returns false if the client is gone or has received an error, which fails the
/// transaction.
runtime::task<bool> move_transaction(session_state& session);

}  // namespace pgtorii::core
