#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "core/operations.hpp"

#include <optional>
#include <string>

namespace pgtorii::admin {

/// Executes a PCP command. Appends the response to `out`, or returns an error. A shutdown request
/// is only acknowledged here; see stop_wanted_by().
runtime::awaitable<ha::outcome> carry_out(core::operations& gate, const pcp_request& asked,
                                          std::string& out);

/// Returns the mode of a shutdown request. The caller stops pgtorii after sending the response.
std::optional<core::stop_mode> stop_wanted_by(const pcp_request& asked);

/// Describes the command for the log. Returns an empty string for a read-only command.
std::string deed_of(const pcp_request& asked);

}  // namespace pgtorii::admin
