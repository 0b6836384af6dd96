#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// A transaction whose server is lost, and which its client has not ended.

/// The client has not ended its transaction yet. The primary of now gets one that has failed: it
/// knows best what is answered there. True: the unit may go to it; false: it has been answered.
runtime::task<bool> replace_lost_transaction(connection_parts session, unit& what);

}  // namespace pgtorii::core
