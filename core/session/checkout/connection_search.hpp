#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// The link on which a unit begins, whatever it takes to have it.

/// What lease::take_turn() has come to. False: the client has been told why it has none (or is
/// gone).
bool has_taken_slot(client& client, lease::turn_outcome outcome);
/// Makes the link of `route` ready, whatever it takes. A reader that can't be had makes way for the
/// primary. Null: the unit can't be served; the client has been told (or is gone).
runtime::task<server_link*> make_link_ready(connection_parts session, unit_route& route);
/// The link on which a unit begins, with nothing left to wait for: what is sent now goes by the
/// view of now. Null as above.
runtime::task<server_link*> check_out_link(connection_parts session, unit_route& route);

}  // namespace pgtorii::core
