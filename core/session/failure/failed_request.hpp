#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Units that are not served to their end.

/// Any Query ends the unnamed statement and portal, whoever answers it.
inline void end_unnamed(session_state& session)
{
    session.record.prepared.remove(std::string{});
    session.work->portals.close({});
}
/// A unit that could not be served: the client has its error, the rest of the unit is dropped.
void skip_request(session_state& session, const unit& what);
/// The client's Sync ends the unit on the links that have served other parts of it, too. What has
/// failed on one of them is undone on all: an error of ours makes the servers roll back.
void end_request_elsewhere(session_state& session, const server_link* at);
/// A unit has failed where its Sync can't tell it: other servers undo their parts of it. Inside a
/// transaction an error does that; outside of one the connection's end is the only certain way.
void drop_unended_parts(session_state& session);
/// A unit's rest can't be served. The client has its error; what was done of the unit is undone,
/// and the rest up to the Sync is dropped.
void abandon_request(session_state& session);

}  // namespace pgtorii::core
