#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_access.hpp"

#include <string>

namespace pgtorii::core {

// Replays a session's settings and transaction on a server connection.

/// Returns true if the server's application_name differs from the client's.
inline bool lacks_application_name(const client& client, const server_link& link)
{
    return link.status != 'E' && link.application_name != client.application_name();
}
/// Returns the statement that sets the client's application_name.
std::string application_name_sql(const client& client);
/// Returns the connection to `node` if it needs no replay, as for almost every query, or null.
/// `resets_inline` is the result of may_reset_inline().
server_link* ready_connection(connection_access session, int node, bool resets_inline = false);
/// Replays the session's settings. Must complete before any message of the client is sent.
runtime::task<bool> replay_settings(replay_access session, server_link& link);
/// `not_shareable`: the server works, but it cannot join the session's transaction.
enum class connection_readiness : std::uint8_t { ready, not_shareable, lost };
/// Waits for outstanding replies on `link`, then replays the settings and the transaction.
runtime::task<connection_readiness> replay_state(replay_access session, server_link& link);

}  // namespace pgtorii::core
