#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Replies of servers on their way to the client, with flat memory.

/// A session with much to pass on gives the others of its worker a turn after so many reads.
inline constexpr int read_count_max = 16;

/// Moves what can be moved now between a link and the client. `feed` sends more to the link, and
/// tells whether it has. False: the link is lost.
template <class Feed>
bool pump_link(query_parts session, server_link& link, Feed feed)
{
    auto& client = session.client();
    auto& work = session.work();
    // A server that hangs says nothing: what the control plane has found out counts.
    if (link.is_lost || session.lease().is_dead(link)) return false;
    for (int round = 0;; ++round) {
        if (!link.flush()) return false;
        bool has_moved = feed();
        client.flush();
        const bool takes_replies = client.output.is_empty() || work.own.is_at_work;
        if (takes_replies && link.transport.is_readable()) {
            if (!session.replies().read(link)) return false;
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
bool pump_replies(query_parts session, server_link& link);
/// What it owes is ours.
bool pump_internal(query_parts session, server_link& link);

}  // namespace pgtorii::core
