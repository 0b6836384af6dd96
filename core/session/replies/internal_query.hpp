#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

#include <string_view>

namespace pgtorii::core {

// Queries of our own on an idle link, and the wait for their answer. What they give stands in
// unit_at_work::own.

/// Waits until all that was sent for ourselves has been answered. False: it failed, or the link is
/// lost.
runtime::task<bool> finish_internal(query_parts session, server_link& link);
/// Runs a query and waits for its end.
runtime::task<bool> run_internal(query_parts session, server_link& link, std::string_view sql);

}  // namespace pgtorii::core
