#pragma once

// Moves a session's LISTEN channels between its own server connection and the database's listening
// connection. Every statement that could change, show or notify the channels runs on a connection
// that has them, so PostgreSQL itself applies its rules for transactions, names and ordering.

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Moves the channels to the listening connection. Requires that a state check has found no other
/// state. Returns false if the session stays pinned. May close `link`.
runtime::task<bool> share_channels(session_state& session, server_link& link);

/// Returns true unless the current request is known to have nothing to do with notifications.
bool may_use_channels(session_state& session);
/// Returns true if the LISTEN channels must move back to the session's own connection before the
/// current request runs on this node.
inline bool must_reclaim_channels(session_state& session, int node)
{
    const auto* const listener = session.checkout.listener();
    return listener && listener->is_shared && node == session.checkout.main_node() &&
           may_use_channels(session);
}

/// Moves the channels to `link`, and pins the session. If it returns false, they are still shared
/// or the session is over, and the caller must close `link`.
runtime::task<bool> reclaim_channels(session_state& session, server_link& link);

/// Makes a state check due if it is time to move the channels back to the shared connection.
/// Requires that checkout::listener() is not null.
void review_listener_pin(session_state& session);

/// Sends queued notifications between requests. Returns false if the session is over, because the
/// listening connection was lost or the queue has overflowed. Requires a listener.
bool deliver_notifications(client& client, checkout& checkout);

/// Ends the session's subscription, if it has one.
void stop_listening(const client& client, checkout& checkout);

}  // namespace pgtorii::core
