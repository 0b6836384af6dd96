#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

// Runs internal queries on an idle server connection.

/// Reads the replies to internal messages until all have come, `must_stop` returns true, or the
/// wait is interrupted. In the last two cases the result is a failure, and the connection is
/// broken.
runtime::task<query_result> collect_result(session_state& session, server_link& link,
                                           interruption ends_at,
                                           std::function<bool()> must_stop = {});

/// Waits for all internal replies, and counts their time.
runtime::task<query_result> finish_internal(session_state& session, server_link& link,
                                            query_purpose purpose = query_purpose::session_setup);
/// Runs a query and waits for its end.
runtime::task<query_result> run_internal(session_state& session, server_link& link,
                                         std::string_view sql,
                                         query_purpose purpose = query_purpose::session_setup);
/// Runs a query of a session state check, unless its value has been fetched ahead. Returns
/// nullopt if it fails.
runtime::task<std::optional<std::string>> run_state_query(session_state& session, server_link& link,
                                                          std::string_view sql);

}  // namespace pgtorii::core
