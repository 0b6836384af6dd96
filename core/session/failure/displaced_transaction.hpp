#pragma once

#include "core/session/parts/stage_parts.hpp"

// A READ COMMITTED transaction that has only read survives the loss of its server. It is displaced
// until move_transaction() begins it again elsewhere.
namespace pgtorii::core {

/// Returns true if the open transaction has nothing on a server that could not be made again.
bool may_move_transaction(inspect_parts session);

/// Closes a connection during a checkout. A transaction that could not move before, for what was on
/// that connection, cannot move afterwards.
void drop_link_at_checkout(connection_parts session, server_link& link);

/// Records that a transaction that may move has lost its connection to the primary `node`.
void displace_transaction(loss_parts session, int node);

}  // namespace pgtorii::core
