#pragma once

#include "core/notify/subscription.hpp"

#include <map>
#include <set>

namespace pgtorii::core {

/// Holds the subscriptions of one database, and computes the statements that make a listening
/// connection serve them. Has no I/O.
///
/// Invariant: a subscription becomes active only after the server has confirmed all its channels.
class channel_table {
public:
    void add(const subscription_ptr& added);
    /// Does nothing if the subscription is not in the table.
    void remove(const subscription& removed);
    /// Returns the subscriptions by id, and so the oldest first.
    const std::map<std::uint64_t, subscription_ptr>& subscriptions() const
    {
        return subscriptions_;
    }

    /// Returns the LISTEN and UNLISTEN statements that are due, possibly none. Call end_update()
    /// when the server has run them.
    std::string begin_update();
    void end_update();
    /// Starts over with a connection that listens on no channel.
    void forget_connection();

    /// Passes a notification or a marker to the subscriptions that it concerns.
    void dispatch(notification received);
    /// Marks all subscriptions as lost, and removes them.
    void lose_all();

private:
    struct channel {
        std::set<subscription*> subscribers;
        bool is_on_server = false;
    };

    std::map<std::uint64_t, subscription_ptr> subscriptions_;
    std::map<std::string, channel> channels_;
    std::set<std::string> changed_channels_;
    std::uint64_t update_count_ = 0;
    // Maps each subscription to the update that activates it.
    std::map<subscription*, std::uint64_t> pending_;
};

}  // namespace pgtorii::core
