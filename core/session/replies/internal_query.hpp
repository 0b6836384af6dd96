#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_access.hpp"

#include <string_view>

namespace pgtorii::core {

// Runs internal queries on an idle server connection. The results are in unit_at_work::own.

/// Waits for all internal replies. Returns false if a query has failed or the connection is lost.
runtime::task<bool> finish_internal(internal_query_access session, server_link& link,
                                    query_purpose purpose = query_purpose::session_setup);
/// Runs a query and waits for its end.
runtime::task<bool> run_internal(internal_query_access session, server_link& link,
                                 std::string_view sql,
                                 query_purpose purpose = query_purpose::session_setup);
/// Runs a query of a session state check, unless its value has been fetched ahead.
runtime::task<bool> run_state_query(internal_query_access session, server_link& link,
                                    std::string_view sql);

}  // namespace pgtorii::core
