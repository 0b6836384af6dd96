#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

#include <string>

namespace pgtorii::core {

// Brings a link to where the session is.

/// The server shows another application_name than the client has.
inline bool lacks_name(const client& client, const server_link& link)
{
    return link.status != 'E' && link.application_name != client.application_name();
}
/// Has a server show it.
std::string name_statement(const client& client);
/// The link to `node` when nothing at all has to be done before the unit can go there. The way of
/// almost every query.
server_link* ready_link(connection_parts session, int node);
/// Asks a link once what stands behind all settings, before anything is set there: for the query
/// cache. False: it is lost.
runtime::task<bool> learn_defaults(query_parts session, server_link& link);
/// Brings the session's settings to a link, awaited to the end before anything of the client may
/// follow.
runtime::task<bool> replay_settings(replay_parts session, server_link& link);
/// `not_shareable`: the server is sound, only the session's transaction can't be shared with it.
enum class readiness_of_link : std::uint8_t { ready, not_shareable, lost };
/// Makes a link fit for the session's next unit: what is under way there ends, settings and
/// transaction are brought.
runtime::task<readiness_of_link> replay_state(replay_parts session, server_link& link);

}  // namespace pgtorii::core
