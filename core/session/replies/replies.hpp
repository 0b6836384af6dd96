#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Replies of servers on their way to the client, with flat memory.

/// A session with much to pass on gives the others of its worker a turn after so many reads.
inline constexpr int read_count_max = 16;

/// Reads once from the link and passes on what belongs to the client. False: the link is lost, or
/// has said something that can't be (not a byte of that has reached the client).
bool read_replies(session_state& session, server_link& link);

/// Moves what can be moved now between a link and the client. `feed` sends more to the link, and
/// tells whether it has. False: the link is lost.
template <class Feed>
bool pump_link(session_state& session, server_link& link, Feed feed)
{
    auto& client = session.client;
    auto& work = *session.work;
    // A server that hangs says nothing: what the control plane has found out counts.
    if (link.is_lost || session.lease.is_dead(link)) return false;
    for (int round = 0;; ++round) {
        if (!link.flush()) return false;
        bool has_moved = feed();
        client.flush();
        const bool takes_replies = client.output.is_empty() || work.own.is_at_work;
        if (takes_replies && link.transport.is_readable()) {
            if (!read_replies(session, link)) return false;
            has_moved = true;
        }
        if (!has_moved || (link.ledger.is_idle() && !work.now.is_open_ended())) return true;
        if (round == read_count_max) {
            client.events.yield(event_link_in);
            return true;
        }
    }
}
/// What a link owes; nothing more is sent there.
bool pump_replies(session_state& session, server_link& link);
/// What it owes is ours.
bool pump_internal(session_state& session, server_link& link);

}  // namespace pgtorii::core
