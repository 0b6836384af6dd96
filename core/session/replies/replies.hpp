#pragma once

#include "core/session/parts/session_state.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

// Forwards the replies of servers to the client in constant memory.

/// A session yields to the others of its worker after this many reads.
inline constexpr int read_count_max = 16;

/// Reads once, and forwards what belongs to the client. Returns false if the connection is lost or
/// has sent an impossible message, of which no byte has reached the client.
bool read_replies(session_state& session, server_connection& server);

/// Moves all bytes that can be moved now between `server` and the client. `feed` sends more to the
/// server, and returns whether it did. Returns false if the connection is lost.
template <class Feed>
bool pump_connection(session_state& session, server_connection& server, Feed feed)
{
    auto& client = session.client;
    auto& work = session.work();
    // A hung server sends nothing, so rely on the health check's result.
    if (server.residue.has(residue::lost) || session.checkout.is_dead(server)) return false;
    for (int round = 0;; ++round) {
        if (!server.flush()) return false;
        bool has_progressed = feed();
        client.flush();
        const bool takes_replies = client.output.is_empty() || work.internal.is_reading();
        if (takes_replies && server.transport.is_readable()) {
            if (!read_replies(session, server)) return false;
            has_progressed = true;
        }
        if (!has_progressed || (server.ledger.is_idle() && !work.progress.is_open_ended()))
            return true;
        if (round == read_count_max) {
            client.events.yield(event_server_in);
            return true;
        }
    }
}
/// Forwards the available replies, but no further messages of the client. Returns false if the
/// connection is lost.
bool pump_replies(session_state& session, server_connection& server);
/// Processes the available replies to internal queries. Returns false if the connection is lost.
bool pump_internal(session_state& session, server_connection& server);

/// Handles whole messages as if `server` had sent them. Returns false if they are not the expected
/// replies.
bool apply_replies(session_state& session, server_connection& server,
                   std::span<const std::byte> replies);

/// Handles the replies to the current request that were read while it was queued. If they are not
/// the expected ones, the connection is marked as lost.
void apply_saved_replies(session_state& session, server_connection& server);

/// Applies a transaction control statement as if `primary` had completed it and reported `status`.
/// Requires that pending_effects::need_review() is false, because no server can be queried.
void complete_without_server(session_state& session, server_connection& primary,
                             const routing::statement_facts& facts, std::string_view tag,
                             char status);

/// A server that shuts down flushes the rows that it has buffered together with its FATAL error.
/// Removes such rows from `replies`, so that the read can still be retried, and returns the rest.
/// `replies` must start at a message boundary.
std::span<std::byte> remove_interrupted_result(std::span<std::byte> replies);

}  // namespace pgtorii::core
