#pragma once

#include "core/session/parts/stage_parts.hpp"

// Holds helpers that combine a session's server connections with its other parts.

namespace pgtorii::core {

/// Returns true if the session certainly has state on the primary that cannot be replayed. State
/// that user code only may have left does not count.
inline bool is_bound(const lease& lease, const pinning& pinning)
{
    return lease.is_exclusive || pinning.is_certain();
}

/// Closes a server connection of the session, and forgets the portals there.
inline void drop_link(client& client, lease& lease, unit_at_work& work, server_link& link)
{
    work.lost_error = nullptr;
    work.portals.forget(link.node());
    lease.drop(link);
    client.is_in_message = lease.is_message_under_way();
}

}  // namespace pgtorii::core
