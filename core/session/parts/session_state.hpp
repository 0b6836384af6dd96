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

/// What a session has for the query cache. Both are null if there is nothing.
struct cache_state {
    std::unique_ptr<recording> recorded;     ///< The current answer, which may be cached.
    std::unique_ptr<pending_writes> writes;  ///< The tables that the transaction has written.
};

/// All parts of a client's session. Only the request loop and the entries of stages that drive
/// other stages name this type (test/layering.py). Other functions take the parts that they use,
/// one by one or as a view of stage_parts.hpp.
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
    core::doubts doubts;
    /// Of the unit at hand; null only while the session waits for one.
    std::unique_ptr<unit_at_work> work;
    cache_state caching;

    session_home& home() const { return client.home; }
    /// Requires that the login has read the startup message.
    cluster_context& cluster() const { return client.cluster(); }
};

}  // namespace pgtorii::core
