#pragma once

#include "core/links/link_pool.hpp"
#include "core/notify/listening_connection.hpp"

#include <atomic>

namespace pgtorii::core {

/// Owns the listening connections of a cluster, one for each database with subscriptions. They run
/// on one worker. Any thread may call the public functions, which post to that worker.
///
/// The hub has its own cluster view, because it must reach a new primary before the sessions do.
class notification_hub {
public:
    /// `host` supplies the worker, the settings and the TLS contexts, and must outlive the hub.
    notification_hub(const link_home& host, runtime::side_threads& calculations);

    /// Adds a subscription, which later becomes active or lost. `node` is the server on which the
    /// session listens now.
    void subscribe(subscription_ptr added, int node);
    void unsubscribe(subscription_ptr removed);
    bool is_in_use() const { return is_in_use_; }

    void publish(ha::cluster_view_ptr view);
    /// Closes the connection of the pools with this name, or all if it is empty. The subscriptions
    /// are lost.
    void close(std::string name);
    /// Prepares for a switchover. Call it when the last transaction on the old primary has ended.
    void drain();
    /// Calls `done` on the hub's worker once no connection is still reading from the old primary or
    /// moving to the new one.
    void when_settled(std::function<void()> done);

private:
    void copy_host_settings();
    void review_connections();

    const link_home& host_;
    link_pool links_{slot_limits{}};
    link_home home_;
    std::map<std::string, std::unique_ptr<listening_connection>> connections_;  // by database
    std::vector<std::function<void()>> waiters_;
    std::atomic<bool> is_in_use_{false};
};

}  // namespace pgtorii::core
