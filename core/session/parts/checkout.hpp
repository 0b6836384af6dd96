#pragma once

#include "core/base/clock.hpp"
#include "core/links/cancel_sender.hpp"
#include "core/links/link_opening.hpp"
#include "core/links/link_pool.hpp"
#include "core/links/server_connection.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/sequence_values.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/transaction.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Decides when a session must reconsider its load balance node. `epoch` is always
/// cluster_context::balance_epoch().
class node_review {
public:
    bool is_due(std::uint16_t epoch, clock::time_point now) const
    {
        return epoch != epoch_ ||
               (is_pending_ && static_cast<std::int32_t>(ticks_of(now) - due_) > 0);
    }
    /// Records that the session has the right node.
    void settle(std::uint16_t epoch)
    {
        *this = {};
        epoch_ = epoch;
    }
    void postpone(std::uint16_t epoch, clock::time_point until)
    {
        if (epoch != epoch_) settle(epoch);
        is_pending_ = true;
        due_ = ticks_of(until);
    }
    /// Records that a wait to change nodes has failed. The retry interval doubles, up to about a
    /// minute.
    void back_off(std::uint16_t epoch, clock::time_point now)
    {
        postpone(epoch, now + std::chrono::seconds{1 << failure_count_});
        failure_count_ = static_cast<std::uint8_t>(std::min(failure_count_ + 1, 6));
    }
    bool has_failed_wait() const { return failure_count_ > 0; }

private:
    /// Converts a time to 10 ms ticks. They wrap around, and can be compared for eight months.
    static std::uint32_t ticks_of(clock::time_point time)
    {
        return static_cast<std::uint32_t>(time.time_since_epoch() / std::chrono::milliseconds{10});
    }

    std::uint32_t due_ = 0;
    std::uint16_t epoch_ = 0;
    std::uint8_t failure_count_ = 0;
    bool is_pending_ = false;
};

/// Holds a session's pool slots and server connections (`connections`), and obtains more. A pool
/// slot is the right to hold one server connection. The primary's slot belongs to the session, and
/// a standby's slot to the connection.
///
/// Invariants:
/// - A session has at most one connection to each node, and takes the slot before the connection.
/// - A session is queued at most once, and a granted slot is never lost.
/// - Nothing is sent on a connection while a cancel request for it is in progress.
class checkout {
public:
    checkout(client& owner, session_record& record, const transaction& current)
        : sequences(owner),
          client_(owner),
          record_(record),
          transaction_(current)
    {
    }
    /// Releases all pool slots and connections, even if the session was aborted.
    ~checkout();
    checkout(const checkout&) = delete;
    checkout& operator=(const checkout&) = delete;

    /// Selects the cluster of the client. Must be called before a pool slot or a connection is
    /// taken.
    void select_cluster(cluster_context& selected)
    {
        client_.select_cluster(selected);
        cluster_ = &selected;
    }

    // Pool slots: checkout_slots.cpp
    bool has_primary_slot() const { return has_primary_slot_; }
    bool has_slot() const
    {
        return has_primary_slot_ || unused_slot_node_ >= 0 ||
               (!connections.empty() && !has_extra_slot_);
    }
    /// Returns the ID of the pool slot budget (the primary's or a standby's) that a connection to
    /// `node` counts against. Node -1 means the next primary.
    int budget_of(int node) const
    {
        return node == cluster_->view->primary || node == main_node() ? primary_budget : node;
    }
    /// Returns true if the session needs no further pool slot to use `node`. An open transaction
    /// takes no slot for the primary, because the slot could come with a different connection.
    bool has_pool_slot_for(int node) const
    {
        if (has_extra_slot_ || connection_to(node)) return true;
        if (budget_of(node) != primary_budget) return unused_slot_node_ == node;
        return has_primary_slot_ || transaction_.status() != 'I';
    }
    /// Returns true if clients wait for a pool slot that the session holds. Takes no lock.
    bool has_waiting_clients() const
    {
        return (has_primary_slot_ && is_slot_contended()) ||
               std::ranges::any_of(connections, [](const auto& server) {
                   return server->slot && server->slot.account->is_contended();
               });
    }
    /// `missed`: canceled, timed out, or the session is over. `refused`: the queue is full.
    /// `withdrawn`, only for a standby: it is down, or the primary has changed.
    enum class pool_slot_outcome : std::uint8_t { taken, missed, refused, withdrawn };
    /// Waits for a pool slot in `budget`, in order of arrival.
    runtime::task<pool_slot_outcome> wait_for_pool_slot(int budget, bool may_notify,
                                                        bool is_unauthenticated = false);
    runtime::task<pool_slot_outcome> take_primary_slot(bool may_notify,
                                                       bool is_unauthenticated = false)
    {
        return wait_for_pool_slot(primary_budget, may_notify, is_unauthenticated);
    }
    /// Takes a standby's pool slot if one is free, is idle on any worker, or is released within
    /// `max_wait`.
    runtime::task<bool> try_standby_slot(int node, clock::duration max_wait);
    /// Takes the primary's pool slot if that needs no wait.
    bool try_primary_slot() { return take_slot_now(primary_budget); }
    /// Takes an extra pool slot for a login or a call such as pg_cancel_backend(), which needs a
    /// connection only briefly. An administrator can then log in to inspect the sessions that hold
    /// all slots.
    void take_extra_slot();
    bool has_extra_slot() const { return has_extra_slot_; }
    /// Takes a connection and its pool slot that a session of this worker and pool has released.
    /// The session must have no slot in `budget`.
    bool take_idle(int budget);
    /// Releases all pool slots that no connection owns.
    void release_pool_slots();
    /// Releases the pool slots that the session does not need.
    void release_unused_pool_slots();
    /// Records that a server has authenticated the client.
    void note_authenticated();
    /// Releases all connections to other sessions.
    void release_connections();
    /// Releases the login's connection to the first session that needs one. The session keeps it to
    /// the end if the client authenticated on it, or if a login event trigger ran on it.
    void keep_or_release_login_connection();
    /// Returns when the wait for a pool slot began, or null if the session is not waiting.
    const clock::time_point* waits_since() const { return waiting_ ? &waiting_->since : nullptr; }

    // Server connections: checkout.cpp
    connection_list connections;
    /// The client has authenticated to one server, and can use only that connection.
    bool is_exclusive = false;
    int balanced_node = -1;  ///< The session's load balance node, or -1.
    node_review balance_review;
    sequence_values sequences;

    /// Returns true if the session returns its connections to the pool between transactions.
    bool shares_connections() const
    {
        return client_.mode != config::pool_mode::session && !is_exclusive;
    }
    server_connection* connection_to(int node) const
    {
        for (const auto& server : connections) {
            if (server->node() == node) return server.get();
        }
        return nullptr;
    }
    /// Returns the node that the session's writes go to, or -1.
    int main_node() const
    {
        if (is_exclusive) return connections.empty() ? -1 : connections.front()->node();
        return transaction_.main_node(cluster_->view->primary);
    }
    server_connection* main_connection() const { return connection_to(main_node()); }
    void drop(server_connection& server);
    /// Closes the remaining connections and cancel requests.
    void close();
    /// Creates a server connection that is not yet open. Waits while the node's limit is filled by
    /// connections that have no pool slot in its budget, as after a failover. Returns null if the
    /// wait fails, or at once if the session has a fallback.
    runtime::task<std::unique_ptr<server_connection>> make_connection(int node);
    /// Gets an idle or new connection to a node that the session has none to.
    /// `ignores_custom_settings` means that the current request cannot reveal which custom settings
    /// the server knows.
    runtime::task<opening> obtain(int node, bool must_be_unused, bool ignores_custom_settings);
    /// Opens the connection to the primary during login, if a pool slot is free. On failure the
    /// session has neither. With `needs_proof`, a server that asks for no password is a failure.
    runtime::task<> connect_during_login(bool needs_proof);
    /// Relays a server's challenge and the client's answer. Returns false if the login is over.
    using challenge_relay = std::function<runtime::task<bool>(
        server_connection& server, std::span<const std::byte> challenge, bool wants_answer)>;
    /// Connects and logs in.
    runtime::task<opening> open(server_connection& server, const challenge_relay& relay);
    /// Sends a cancel request for the statement that runs on `server`.
    void cancel(server_connection& server);
    /// Sends a cancel request even if no reply is outstanding.
    void cancel_now(server_connection& server);
    /// Waits until the cancel requests for `server` have reached its server.
    runtime::task<wait_result> wait_for_cancels(const server_connection& server,
                                                interruption ends_at = interruption::none)
    {
        return client_.wait_until([&server] { return server.cancels_under_way == 0; },
                                  {.ends_at = ends_at});
    }
    /// Drops the cancel requests that have completed.
    void remove_finished_cancels();
    /// Returns true if the control plane sees the server as down, or a reload has removed it.
    bool is_dead(const server_connection& server) const
    {
        return !cluster_->view->is_valid(server.node(), server.node_generation);
    }
    /// Returns false if other connections to its node may lead to another server, where its process
    /// ID means something else.
    bool is_on_known_server(const server_connection& server) const
    {
        const auto& view = *cluster_->view;
        return !client_.is_defined() ||
               (view.at(0).hosts.size() == 1 && view.is_current(0, server.node_generation));
    }
    bool has_dead_connection() const;
    /// Inspects a ParameterStatus. A standby that reports its promotion is probed at once.
    void note_role(int node, std::string_view parameter, std::string_view value) const;
    /// Returns true if a connection has input or unsent output, or its node's status has changed.
    bool has_server_events() const
    {
        return std::ranges::any_of(connections, [this](const auto& server) {
            return server->transport.is_readable() || !server->output.is_empty() ||
                   !cluster_->view->is_current(server->node(), server->node_generation) ||
                   rejects_connections(server->node());
        });
    }
    /// Returns true if a message to the client is incomplete, so that nothing else may be sent.
    bool has_partial_reply() const
    {
        return std::ranges::any_of(
            connections, [](const auto& server) { return server->input.is_forwarding(); });
    }
    /// Returns a server's startup parameters as the client is to receive them.
    welcome startup_parameters_of(const server_connection& server) const;
    /// Caches the startup parameters of a successful login for the pool's next clients.
    void cache_startup_parameters(welcome startup);

    /// Makes the movable startup parameters recorded settings, and joins the common pool unless the
    /// client has logged in there. `reported` has those that it got in ParameterStatus messages.
    void enter_common_pool(const protocol::startup_parameters& reported);
    /// Joins the pool that has those parameters in its key. Their recorded settings stay, and are
    /// harmless there. The session must have no connection and no pool slot.
    void leave_common_pool();

    // Nodes: checkout.cpp
    /// Avoids an unreachable node until the cluster's state changes.
    void avoid(int node);
    bool avoids(int node) const
    {
        return rare_ && rare_->avoided_epoch == cluster_->view->epoch &&
               std::ranges::contains(rare_->avoided, node);
    }
    /// Returns true if the control plane has found that the node rejects connections.
    bool rejects_connections(int node) const
    {
        const auto id = static_cast<std::size_t>(node);
        return id < cluster_->view->nodes.size() && cluster_->view->nodes[id].is_closed;
    }
    /// Returns true if a request for the primary would not have to wait for one.
    bool can_use_primary() const
    {
        const int node = main_node();
        return transaction_.status() != 'I' ||
               (node >= 0 && !avoids(node) && !rejects_connections(node));
    }
    /// Waits for a primary that the session does not avoid, or until `stop_condition` returns true.
    /// An avoided primary is tried again after a second, since one refused connection proves
    /// little. Returns false if there is none by `until`, or by outage_wait_end() unless `until` is
    /// the maximum.
    runtime::task<bool> wait_for_primary(clock::time_point until,
                                         std::function<bool()> stop_condition = {});
    /// Returns the time from which waiting for a primary is pointless.
    clock::time_point outage_wait_end() const;
    /// Returns true if the node is the primary, and is unused only for lack of a watchdog quorum.
    /// It may still authenticate a client, which can then run SHOW commands.
    bool is_for_logins_only(int node) const;

    /// Returns true if PAUSE blocks the session. A session that holds connections continues, and
    /// PAUSE waits for it.
    bool is_blocked_by_pause() const
    {
        return cluster_->paused && connections.empty() && is_paused();
    }
    runtime::task<> wait_for_resume();
    /// Returns true if server_fast_close ends the session after its transaction.
    bool must_close_fast() const
    {
        return cluster_->settings->server_fast_close && !shares_connections() &&
               has_replaced_connection();
    }
    /// Returns when the session began to wait for RESUME or for another client's login, or else the
    /// clock's epoch.
    clock::time_point held_since() const { return rare_ ? rare_->held_since : clock::time_point{}; }
    void begin_hold(clock::time_point now) { rare().held_since = now; }
    void end_hold() { rare().held_since = {}; }

    /// Returns true if clients wait, and the session's pool slot of the primary might serve one.
    bool is_slot_contended() const { return link_pool::has_waiters(*client_.pool); }

    /// Logs, at a bounded rate, that a connection is replaced because another session has defined
    /// custom settings on it.
    void log_foreign_settings() const;

    /// Makes later checkouts prefer the session's previous connections. After DDL, only the server
    /// process that ran it has the new definitions in its caches. After user code, a change of
    /// client costs a reset.
    void prefer_last_connections() { prefers_last_connections_ = true; }

private:
    /// Holds rarely used state, which is allocated on demand.
    struct rare_state {

        std::vector<int> avoided;
        std::uint64_t avoided_epoch = 0;  // the version of the cluster state that `avoided` is for
        std::forward_list<std::unique_ptr<cancel_sender>> cancels;
        clock::time_point wait_notice_at{};  // the last notice that the pool is exhausted
        clock::time_point held_since{};
    };
    rare_state& rare()
    {
        if (!rare_) rare_ = std::make_unique<rare_state>();
        return *rare_;
    }

    void send_wait_notice();
    pool_slot slot_in(int budget) const;
    bool take_slot_now(int budget);
    void note_slot(int budget);
    void return_standby_slot();
    server_connection& add_connection(std::unique_ptr<server_connection> server);
    bool join_queue(int budget, bool is_unauthenticated, bool is_brief);
    pool_slot_outcome leave_queue();
    void count_wait();
    bool is_paused() const;
    bool has_replaced_connection() const;
    bool may_take_idle(int node) const;
    void adopt_connection(std::unique_ptr<server_connection> server);
    void note_checked_out(server_connection& server);
    void join_pool(std::shared_ptr<pool> other);
    void follow_definition();
    runtime::task<opening> connect_and_log_in(server_connection& server,
                                              const challenge_relay& relay,
                                              std::chrono::milliseconds limit,
                                              scoped_timeout* login_timeout);
    runtime::task<bool> close_idle_on_server(int node);
    bool must_abandon(const server_connection& server, opening& outcome) const;
    bool is_main_in_recovery(const server_connection& server) const;

    client& client_;
    cluster_context* cluster_ = nullptr;  // copied from the client to save a memory load
    session_record& record_;
    const transaction& transaction_;
    std::unique_ptr<waiting_session> waiting_;  // null unless the session is queued
    std::unique_ptr<rare_state> rare_;
    bool prefers_last_connections_ = false;
    bool has_primary_slot_ = false;
    std::int16_t unused_slot_node_ = -1;  // a standby with a slot but no connection, or -1
    /// The primary's pool slot was granted before a server had authenticated the client.
    bool has_unauthenticated_slot_ = false;
    bool has_extra_slot_ = false;  // for a login, pg_cancel_backend() or the like
};

}  // namespace pgtorii::core
