#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <string>

namespace pgtorii::core {

// Replays a session's settings on a server connection.

/// Returns true if the server's application_name differs from the client's.
inline bool lacks_application_name(const client& client, const server_link& link)
{
    return link.status != 'E' && link.application_name != client.application_name();
}
/// Returns the statement that sets the client's application_name.
std::string application_name_sql(const client& client);
/// Queries a standby's default isolation level, once for each connection and set of settings.
/// Returns false if the query fails.
runtime::task<bool> learn_isolation(session_state& session, server_link& link);
/// Replays the session's settings. Must complete before any message of the client is sent.
runtime::task<bool> replay_settings(session_state& session, server_link& link);

}  // namespace pgtorii::core
