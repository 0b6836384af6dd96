// Moves the LISTEN connections in a switchover, between the last write on the old primary and the
// first on the new one.

#include "core/cluster/cluster.hpp"
#include "core/notify/notification_hub.hpp"

#include <boost/asio/post.hpp>

namespace pgtorii::core {

using runtime::awaitable;

/// Returns when the LISTEN connections have read all notifications that were committed on the old
/// primary.
awaitable<> cluster::drain_listeners()
{
    // Not with a watchdog: its other nodes would not hold their writers back, so listening clients
    // could silently miss notifications. Those clients are disconnected instead.
    if (process_.watchdog || !pools_.notifications()->is_in_use()) co_return;
    if (view_->primary >= 0 || listener_move_ == listener_move::running) co_return;
    listener_move_ = listener_move::due;
    pools_.notifications()->drain();
    co_await wait_for_listeners();
}

awaitable<> cluster::wait_for_listeners()
{
    if (listener_move_ == listener_move::none) co_return;
    const auto done =
        std::make_shared<runtime::timer>(process_.control.get_executor(), clock::time_point::max());
    pools_.notifications()->when_settled([this, weak = std::weak_ptr{done}] {
        boost::asio::post(process_.control, [weak] {
            if (const auto waiting = weak.lock()) waiting->cancel();
        });
    });
    static_cast<void>(co_await done->async_wait(runtime::tuple_token));
}

/// Passes the cluster view to the LISTEN connections. Returns false if the sessions must not get
/// the view until those have moved; it is then published again.
bool cluster::publish_to_listeners(const ha::cluster_view_ptr& view)
{
    if (pools_.notifications()) pools_.notifications()->publish(view);
    if (listener_move_ == listener_move::due && view->primary >= 0) {
        listener_move_ = listener_move::running;
        pools_.notifications()->when_settled([this, primary = view->primary] {
            boost::asio::post(process_.control, [this, primary] {
                const bool is_unchanged = monitor_->view()->primary == primary;
                listener_move_ = is_unchanged ? listener_move::none : listener_move::due;
                publish_view();
            });
        });
    }
    return listener_move_ != listener_move::running;
}

}  // namespace pgtorii::core
