#pragma once

#include "core/session/parts/session_state.hpp"

// A READ COMMITTED transaction that has only read survives the loss of its server. It is displaced
// until move_transaction() begins it again elsewhere.
namespace pgtorii::core {

/// Returns true if all state of the open transaction can be replayed on another server.
bool may_move_transaction(const session_state& session);

/// Closes a connection during a checkout. If state on that connection kept the transaction from
/// moving, the transaction remains unmovable.
void drop_at_checkout(session_state& session, server_link& link);

/// Records that a transaction that may move has lost its connection to the primary `node`.
void displace_transaction(session_state& session, int node);

}  // namespace pgtorii::core
