#pragma once

#include "core/notify/channel_transfer.hpp"
#include "core/notify/subscription.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/session/worker/hosted_session.hpp"

namespace pgtorii::core {

/// Holds the state of a session that has run LISTEN and shares server connections.
///
/// Invariant: the channels are either all shared, and served by the listening connection, or all on
/// the session's connection to the primary, to which the session is then pinned.
struct listener_state {
    explicit listener_state(runtime::event_set& events) : delay(events, event_notification) {}

    /// The subscription is paused or null while the channels are not shared. A paused subscription
    /// keeps the listening connection open until they are shared again.
    subscription_ptr subscribed;
    /// Receives the notifications of the session's own connection while the channels move.
    std::unique_ptr<channel_transfer> transfer;

    /// While this timer is armed, the channels stay on the session's own connection.
    runtime::deadline delay;
    bool is_shared = false;
    bool is_check_pending = false;  ///< A state check is due at the end of the delay.
    /// The session keeps its connection only for a request, not because its channels could not be
    /// shared.
    bool is_pin_brief = false;
};

}  // namespace pgtorii::core
