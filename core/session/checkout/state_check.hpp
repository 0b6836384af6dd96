#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// What a session may have left on its links beyond what its record holds is asked of their servers:
// before the links change hands, before another server serves the session, and before it uses the
// query cache. An answer of "nothing" ends the doubt, and a pin.

/// The client pauses, and its servers may be asked.
bool is_state_check_due(inspect_parts session);
/// Asks the session's servers what they keep of it. When that is nothing but what the record holds,
/// the pin ends.
runtime::task<> check_session_state(check_parts session);
/// What is found set on a standby becomes part of the record. If that can't be found out, the
/// session ends: it might go on as another tenant.
runtime::task<> check_standby_state(check_parts session);
/// That, and the primary if the unit at hand needs it. With what is found on the primary, that
/// alone can answer reads.
runtime::task<> check_state_for_request(check_parts session, const unit_route& route);

}  // namespace pgtorii::core
