#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Forgets the statements created by PREPARE that dynamic SQL has deallocated or replaced on
/// `link`. A replacement is then unrecorded state. Returns false if the query fails.
runtime::task<bool> check_sql_statements(session_state& session, server_link& link);

}  // namespace pgtorii::core
