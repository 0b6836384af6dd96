#pragma once

#include "core/links/link_home.hpp"
#include "core/notify/channel_table.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"

namespace pgtorii::core {

/// Receives the notifications of one database for all its subscriptions. Only the
/// notification_hub's worker may use it. It ends with its last subscription.
///
/// Invariant: it changes servers only after drain(), while no client can write. Any other loss of
/// the server is a loss of all subscriptions, so that no client overlooks a gap.
class listening_connection {
public:
    /// `on_change` is called when is_busy() becomes false or is_done() true. It must not destroy
    /// the connection during the call.
    listening_connection(link_home& home, const subscription_ptr& first, int node,
                         std::function<void()> on_change);

    void start();
    /// Adds the subscription of a session whose channels are on `node`.
    void add(const subscription_ptr& added, int node);
    void remove(const subscription& removed);
    void on_view_changed();
    /// Reads all notifications committed so far, and then follows the next primary.
    void drain();
    /// Ends the connection, whose subscriptions are lost.
    void close();

    /// Returns true while a switchover must wait for this connection.
    bool is_busy() const;
    bool is_done() const { return phase_ == phase::done; }

private:
    enum class phase : std::uint8_t { listening, must_drain, draining, drained, moving, done };

    runtime::task<> run();
    runtime::task<bool> connect();
    runtime::task<bool> log_in(const pool& as);
    runtime::task<bool> serve();
    bool exchange_messages();
    bool holds_up_shutdown();
    bool read_messages();
    bool on_message(char type, std::span<const std::byte> body);
    void send_query(const std::string& sql);
    void enter(phase next);
    bool fail(std::string why);

    link_home& home_;
    const std::string database_;
    const std::function<void()> on_change_;
    int node_;
    phase phase_ = phase::listening;
    channel_table table_;
    runtime::event_set events_;
    runtime::deadline timeout_;
    std::unique_ptr<server_connection> link_;
    bool is_query_running_ = false;
    bool has_seen_open_server_ = false;
    bool is_closing_ = false;
    std::string failure_;
    runtime::task<> root_;
};

}  // namespace pgtorii::core
