#pragma once

#include "core/session/parts/stage_access.hpp"
#include "core/session/request/standby_error.hpp"

// Holds helpers that combine a session's server connections with its other parts.

namespace pgtorii::core {

/// Returns true if the session certainly has state on the primary that cannot be replayed. State
/// that is merely suspected after user code does not count.
inline bool has_unmovable_state(const lease& lease, const pinning& pinning)
{
    return lease.is_exclusive || pinning.is_certain();
}

/// Closes a server connection of the session, whose portals are then lost.
inline void drop_connection(client& client, lease& lease, unit_at_work& work, server_link& link)
{
    portal_loss loss{.node = link.node()};
    if (const auto server_error = std::move(work.lost_error)) {
        loss.cause = server_error->message;
        loss.is_recovery_conflict =
            classify_standby_error(server_error->sqlstate) == standby_error::conflict;
    }
    work.portals.lose(std::move(loss));
    lease.drop(link);
    client.is_mid_message = lease.has_partial_reply();
}

}  // namespace pgtorii::core
