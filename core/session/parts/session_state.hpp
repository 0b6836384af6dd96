#pragma once

#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "core/session/parts/causal_reads.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/idle_time.hpp"
#include "core/session/parts/lease.hpp"
#include "core/session/parts/pinning.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/transaction.hpp"
#include "core/session/worker/session_home.hpp"
#include "core/state/client_stream.hpp"
#include "core/state/doubts.hpp"
#include "core/state/unit_at_work.hpp"

#include <cstdint>
#include <memory>
#include <string>

namespace pgtorii::core {

/// What a client's session knows and holds. The files of this room are functions on it, each file
/// with one job, and each knows only those below it (test/layering.py).
///
/// Invariants:
/// - Only one link owes replies to the client at a time; what other links owe is ours and
///   swallowed.
/// - A transaction always has its place on the primary; a standby may join it as a reader. When the
///   reader fails, the primary's part is failed before the client learns of it, so the server
///   itself refuses what follows.
/// - Nothing of the client runs on a link whose settings are not the session's.
struct session_state {
    session_state(session_home& where, std::uint64_t id, runtime::descriptor socket,
                  std::string peer_host, int peer_port)
        : client(where, id, std::move(socket), std::move(peer_host), peer_port)
    {
    }

    core::client client;
    session_record record;
    core::transaction transaction{record.tracker};
    core::lease lease{client, record, transaction};
    core::pinning pinning{client};
    causal_reads causal{client, lease};
    core::idle_time idle_time{client};
    client_stream stream;
    int balanced_node = -1;  ///< Its load balance node.
    core::doubts doubts;
    database_catalog* known_catalog = nullptr;  ///< See catalog().
    /// Of the unit at hand; null only while the session waits for one.
    std::unique_ptr<unit_at_work> work;
    // For the query cache; null: nothing.
    std::unique_ptr<recording> recorded;     ///< The answer at hand, which may be kept.
    std::unique_ptr<pending_writes> writes;  ///< Of the transaction.

    session_home& home() const { return client.home; }
    /// Requires that the login has read the startup message.
    cluster_context& cluster() const { return client.cluster(); }
    /// Of its database.
    database_catalog& catalog()
    {
        if (!known_catalog) [[unlikely]]
            known_catalog = cluster().generations.of(client.database()).get();
        return *known_catalog;
    }
    /// As the last ReadyForQuery told it: I, T or E.
    char status() const { return transaction.status(); }
    /// The client keeps something open.
    bool is_open() const { return status() != 'I' || transaction.is_in_unit(); }
    /// What it has on the primary can't be made again elsewhere. What code of users may have left
    /// there, and an audit would look for, does not count.
    bool is_bound() const { return lease.is_exclusive || pinning.is_certain(); }
    /// A link is of no use any more.
    void drop(server_link& link)
    {
        work->lost_error = nullptr;
        work->portals.forget(link.node());
        lease.drop(link);
        client.is_in_message = lease.is_message_under_way();
    }
};

}  // namespace pgtorii::core
