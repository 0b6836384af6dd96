#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "core/process/operations.hpp"

#include <optional>
#include <string>

namespace pgtorii::admin {

/// Executes a PCP command. Appends the response to `out`, or returns an error. A shutdown request
/// is only acknowledged here; see requested_stop_mode().
runtime::awaitable<ha::outcome> execute_pcp_command(core::operations& proxy,
                                                    const pcp_request& command, std::string& out);

/// Returns the mode of a shutdown request. The caller stops pgtorii after sending the response.
std::optional<core::stop_mode> requested_stop_mode(const pcp_request& command);

/// Describes the command for the log. Returns an empty string for a read-only command.
std::string describe_action(const pcp_request& command);

}  // namespace pgtorii::admin
