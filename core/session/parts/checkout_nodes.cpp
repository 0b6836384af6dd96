// Tracks the nodes that a session can use, and waits for one.

#include "core/session/parts/checkout.hpp"

#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// How soon a primary that refused a connection is tried again.
constexpr std::chrono::seconds primary_retry_pause{1};

}  // namespace

void checkout::avoid(int node)
{
    cluster_->request_health_check(node);
    const auto epoch = cluster_->view->epoch;
    auto& state = rare();
    if (std::exchange(state.avoided_epoch, epoch) != epoch) state.avoided.clear();
    state.avoided.push_back(node);
}

/// A session that keeps its connections must not become the one that holds up a smart shutdown.
bool checkout::may_take_idle(int node) const
{
    if (shares_connections()) return true;
    const auto shutdown = cluster_->links.shutdown();
    return node == shutdown.node ? shutdown.is_held_up : !rejects_connections(node);
}

task<bool> checkout::wait_for_primary(clock::time_point until, std::function<bool()> stop_condition)
{
    bool is_found = false;
    auto retry_at = cluster_->loop.now() + primary_retry_pause;
    const auto is_decided = [&] {
        if (client_.is_over() || client_.wants_cancel || client_.is_timed_out()) return true;
        const auto now = cluster_->loop.now();
        if (now >= retry_at && rare_) rare_->avoided.clear();
        if (now >= retry_at) retry_at += primary_retry_pause;
        const auto node = cluster_->view->primary;
        // A primary that is shutting down still serves on the connections that it has.
        is_found =
            node >= 0 && !avoids(node) &&
            (!rejects_connections(node) || (client_.is_logged_in && may_take_idle(node) &&
                                            cluster_->links.has_parked(*client_.pool, node)));
        is_found = is_found || (stop_condition && stop_condition());
        return is_found || now >= until ||
               (until != clock::time_point::max() && now >= outage_wait_end());
    };
    co_await client_.wait_until(is_decided,
                                {.poll_period = primary_retry_pause, .watches_view = true});
    co_return is_found;
}

clock::time_point checkout::outage_wait_end() const
{
    return cluster_->view->outage.wait_end(client_.settings->failover_hold_timeout);
}

bool checkout::is_for_logins_only(int node) const
{
    const auto& view = *cluster_->view;
    const auto id = static_cast<std::size_t>(node);
    return id < view.nodes.size() && view.nodes[id].status == ha::node_status::quarantine &&
           cluster_->loop.now() >= outage_wait_end();
}

bool checkout::is_paused() const
{
    const auto& paused = *cluster_->paused;
    return paused.contains(std::string{}) || paused.contains(std::string{client_.database()});
}

task<> checkout::wait_for_resume()
{
    rare().paused_since = cluster_->loop.now();
    co_await client_.wait_until([this] { return !is_blocked_by_pause(); },
                                {.ends_at = interruption::cancel, .watches_view = true});
    rare().paused_since = {};
}

/// Idle connections that the session cannot use may have exhausted max_connections or a CONNECTION
/// LIMIT. Returns true if one was closed.
runtime::task<bool> checkout::close_idle_on_server(int node)
{
    cluster_->recall_idle();
    co_await client_.sleep(std::chrono::milliseconds{10}, interruption::none);
    // A login without cached startup parameters needs a new connection.
    const bool includes_own =
        !client_.is_logged_in && !cluster_->links.welcome_of(*client_.pool, {});
    if (client_.is_over() || !cluster_->links.close_idle_for(*client_.pool, node, includes_own))
        co_return false;
    co_await client_.sleep(std::chrono::milliseconds{100},
                           interruption::none);  // lets the backend exit
    co_return !client_.is_over() && !client_.is_timed_out();
}

}  // namespace pgtorii::core
