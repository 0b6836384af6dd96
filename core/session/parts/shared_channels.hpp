#pragma once

#include "core/links/server_connection.hpp"
#include "core/notify/channel_transfer.hpp"
#include "core/notify/subscription.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/task.hpp"

#include <memory>
#include <string>

namespace pgtorii::core {

class session_state;

/// Moves a session's LISTEN channels between its own server connection and the database's listening
/// connection. Every statement that could change, show or notify the channels runs on a connection
/// that has them, so PostgreSQL itself applies its rules for transactions, names and ordering.
///
/// Invariant: the channels are either all shared, and served by the listening connection, or all on
/// the session's connection to the primary, to which the session is then pinned.
class shared_channels {
public:
    explicit shared_channels(session_state& owner) : session_(owner) {}

    /// Returns true if a state check has found channels that the session still has.
    bool is_listening() const { return state_ != nullptr; }
    /// Returns true if the session keeps its connection only for a request, not because its
    /// channels could not be shared.
    bool is_pin_brief() const { return state_ && state_->is_pin_brief; }

    /// Moves the channels to the listening connection. Requires that a state check has found no
    /// other state. Returns false if the session stays pinned. May close `server`.
    runtime::task<bool> share(server_connection& server);
    /// Returns true if they must move back before the current request runs on this node.
    bool must_reclaim(int node) const { return state_ && state_->is_shared && is_needed_on(node); }
    /// Moves the channels to `server`, and pins the session. If it returns false, they are still
    /// shared or the session is over, and the caller must close `server`.
    runtime::task<bool> reclaim(server_connection& server);
    /// Keeps a notification that arrives while the channels move. Returns false at other times.
    bool take_notification(std::string_view body);

    // Between requests, if is_listening().
    /// Sends queued notifications. Returns false if the session is over, because the listening
    /// connection was lost or the queue has overflowed.
    bool deliver();
    /// Makes a state check due if it is time to share the channels again.
    void review_pin();

    /// Ends the subscription, if there is one.
    void stop();

private:
    struct state {
        explicit state(runtime::event_set& events);

        /// The subscription is paused or null while the channels are not shared. A paused one keeps
        /// the listening connection open until they are shared again.
        subscription_ptr subscribed;
        /// Receives the notifications of the session's own connection while the channels move.
        std::unique_ptr<channel_transfer> transfer;
        /// While this timer is armed, the channels stay on the session's own connection.
        runtime::deadline delay;
        bool is_shared = false;
        bool is_check_pending = false;  ///< A state check is due at the end of the delay.
        bool is_pin_brief = false;
    };

    bool is_needed_on(int node) const;
    void replace_subscription(subscription_ptr next);
    runtime::task<bool> send_marker(server_connection& server, std::string sql);
    runtime::task<bool> switch_to_subscription(server_connection& server);

    session_state& session_;
    std::unique_ptr<state> state_;
};

}  // namespace pgtorii::core
