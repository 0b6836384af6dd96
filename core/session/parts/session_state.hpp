#pragma once

#include "core/session/parts/cached_reads.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/idle_time.hpp"
#include "core/session/parts/pending_effects.hpp"
#include "core/session/parts/pinning.hpp"
#include "core/session/parts/session_ids.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/shared_channels.hpp"
#include "core/session/parts/transaction.hpp"
#include "core/session/parts/transaction_writes.hpp"
#include "core/session/request/client_stream.hpp"
#include "core/session/request/session_work.hpp"
#include "core/session/worker/session_home.hpp"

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
    session_state(session_home& worker, std::uint64_t id, runtime::descriptor socket,
                  std::string peer_host, int peer_port)
        : client(worker, id, std::move(socket), std::move(peer_host), peer_port)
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

    session_home& home() const { return client.home; }
    /// Requires that the login has read the startup message.
    cluster_context& cluster() const { return client.cluster(); }
    clock::time_point now() const { return home().loop.now(); }
    /// Returns true if the connection leads to the node that takes the session's writes.
    bool is_main(const server_link& link) const { return link.node() == checkout.main_node(); }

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
            work_ = home().take_work();
    }
    /// Lets another session of the worker take that state's memory.
    void rest_work()
    {
        ids_.reset();
        home().rest(work_);
    }

    /// Returns true until `length` after the first call since the last request, and arms a timer.
    bool postpones(clock::duration length)
    {
        return work().postponed.lasts(home().loop, client.events, event_deferred, length);
    }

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

}  // namespace pgtorii::core
