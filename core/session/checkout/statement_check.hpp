#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_access.hpp"

namespace pgtorii::core {

/// Forgets the statements created by PREPARE that dynamic SQL has deallocated or replaced on
/// `link`. A replacement is then unrecorded state. Returns false if the query fails.
runtime::task<bool> check_sql_statements(state_check_access session, server_link& link);

}  // namespace pgtorii::core
