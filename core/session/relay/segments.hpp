#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/route/router.hpp"

namespace pgtorii::core {

// Which server serves which part of an extended unit.

/// Reads the messages of a segment into work_->items, and decides for all of them: it goes to one
/// server, a standby only when every statement in it may. Cuts it where one server can't serve it
/// all.
unit_route route_extended(session_state& session, unit& what);
/// The way of any unit.
inline unit_route route_request(session_state& session, unit& what)
{
    return what.type == unit::kind::query ? route_query(session, what)
                                          : route_extended(session, what);
}
/// A Query inside a unit: what it names in SQL is brought to its server before.
void need_statements_of_query(session_state& session);
/// The next segment of a unit whose first one was sent, as far as it is there; reads from the
/// client when that is needed. After an error everything up to the Sync is dropped.
unit next_segment(session_state& session, server_link& link);

}  // namespace pgtorii::core
