#pragma once

#include "core/session/parts/cached_reads.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/pinning.hpp"
#include "core/session/parts/session_ids.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/shared_channels.hpp"
#include "core/session/parts/transaction.hpp"
#include "core/session/parts/transaction_writes.hpp"
#include "core/session/request/client_stream.hpp"
#include "core/session/request/held_replies.hpp"
#include "core/session/request/session_work.hpp"
#include "core/session/worker/deferred_checks.hpp"
#include "core/session/worker/worker_context.hpp"
#include "protocol/byte_reader.hpp"

#include <cstdint>
#include <memory>
#include <string>

namespace pgtorii::core {

/// Holds all parts of a client's session.
///
/// Invariants:
/// - Only one connection at a time owes replies to the client. The others owe only internal ones.
/// - A transaction is always open on the primary, and a standby may join it. If the standby's part
///   fails, the primary's is failed before ReadyForQuery, so that the server rejects what follows.
/// - The client's statements run only on connections that have the session's settings.
class session_state {
public:
    session_state(worker_context& context, std::uint64_t id, runtime::descriptor socket,
                  std::string peer_host, int peer_port)
        : client(context, id, std::move(socket), std::move(peer_host), peer_port)
    {
    }

    core::client client;
    session_record record;
    core::transaction transaction{record.tracker};
    /// The session's pool slots and server connections.
    core::checkout checkout{client, record, transaction};
    core::pinning pinning{client};
    causal_reads causal{client};
    core::idle_time idle_time{client};
    client_stream stream;
    core::pending_effects effects;
    transaction_writes writes{*this};
    core::cached_reads cached_reads{*this};
    shared_channels channels{*this};
    /// Null until the session's first state check for unknown code with defer_state_check.
    std::unique_ptr<check_deferral> deferral;

    worker_context& worker() const { return client.worker; }
    /// Requires that the login has read the startup message.
    cluster_context& cluster() const { return client.cluster(); }
    clock::time_point now() const { return worker().loop.now(); }
    /// Returns true if the connection leads to the node that takes the session's writes.
    bool is_main(const server_connection& server) const
    {
        return server.node() == checkout.main_node();
    }

    /// Returns the state of the current request and transaction. Requires has_work(), which is
    /// false only while the session waits for a request.
    session_work& work() { return *work_; }
    const session_work& work() const { return *work_; }
    bool has_work() const { return work_ != nullptr; }
    void take_work()
    {
        if (work_)
            work_->stop_resting();
        else
            work_ = worker().take_work();
    }
    /// Lets another session of the worker take that state's memory.
    void rest_work()
    {
        ids_.reset();
        worker().rest(work_);
    }

    /// Returns true until `length` after the first call since session_work::postponed was reset.
    bool postpones(clock::duration length)
    {
        return work().postponed.lasts(worker().loop, client.events, event_deferred, length);
    }

    bool has_deferred_check() const { return deferral && deferral->is_pending(); }

    /// Returns null unless a statement has used a process ID since the session was last idle.
    session_ids* used_ids() const { return ids_.get(); }
    session_ids& ids()
    {
        if (!ids_) ids_ = std::make_unique<session_ids>(client, record, checkout, work());
        return *ids_;
    }
    bool awaits_session_lookup() const { return ids_ && ids_->awaits_lookup(); }

private:
    std::unique_ptr<session_work> work_;
    std::unique_ptr<session_ids> ids_;  // refers to work_
};

// These functions combine a session's server connections with its other parts.

/// Returns true unless the session's connection to the primary is proven to have only state that
/// can be replayed. Only then may the session release, exchange or outlive that connection.
inline bool has_unmovable_state(const session_state& session)
{
    return session.checkout.is_exclusive || session.pinning.may_have_state() ||
           session.record.tracker.is_pinned() ||
           !session.record.settings.is_certain_after_rollback();
}

/// Returns true if the session must not give up `server` of its own accord. In session pooling,
/// that also spares what trusted functions (pin_unknown_functions) may have set.
inline bool must_keep_connection(const session_state& session, const server_connection& server)
{
    return has_unmovable_state(session) ||
           (!session.checkout.shares_connections() && server.residue.has(residue::names_by_code));
}

/// Returns true if the session's settings must be replayed before a statement may run on `server`.
inline bool lacks_settings(const session_record& record, const checkout& checkout,
                           const server_connection& server)
{
    return !checkout.is_exclusive && server.settings_version != record.settings.version();
}

/// Returns the connection to the standby that has joined the transaction block, or null.
inline server_connection* joined_connection(const checkout& checkout)
{
    for (const auto& server : checkout.connections) {
        if (server->residue.has(residue::read_transaction)) return server.get();
    }
    return nullptr;
}

/// Rolls back a standby's part of the transaction. The standby joins again at the next read.
inline void leave_standby(session_state& session)
{
    auto* const standby = joined_connection(session.checkout);
    if (!standby || standby->ledger.awaits_sync()) return;
    roll_back_on_standby(session.worker(), *standby);
    session.work().portals.lose({.node = standby->node()});
}

/// Builds the ReadyForQuery that ends a request, unless pgtorii has inserted the request's Sync.
inline void add_ready(session_state& session)
{
    if (session.stream.end_request(!session.client.last_sqlstate().empty()))
        session.worker().replies.ready_for_query(session.transaction.status());
}

/// Ends a request whose ReadyForQuery no server provides, and sends the replies that have been
/// built.
inline void send_ready(session_state& session)
{
    add_ready(session);
    auto& work = session.work();
    if (!work.held.is_held_for(held_replies::barrier)) return session.client.send_replies();
    work.held.add(protocol::as_text(session.worker().replies.take()));
}

/// Closes a server connection of the session, whose portals are then lost.
inline void drop_connection(session_state& session, server_connection& server)
{
    portal_loss loss{.node = server.node()};
    if (const auto server_error = std::move(session.work().lost_error)) {
        loss.cause = server_error->message;
        loss.is_recovery_conflict =
            classify_standby_error(server_error->sqlstate) == standby_error::conflict;
    }
    session.work().portals.lose(std::move(loss));
    session.checkout.drop(server);
    session.client.is_mid_message = session.checkout.has_partial_reply();
}

}  // namespace pgtorii::core
