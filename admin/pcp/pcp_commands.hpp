#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "core/operations.hpp"

#include <optional>
#include <string>

namespace pgtorii::admin {

/// Carries out a client's command. Appends the answer to `out`, or returns why there is none. What
/// ends the process is only answered here: see stop_wanted_by.
runtime::awaitable<ha::outcome> carry_out(core::operations& gate, const pcp_request& asked,
                                          std::string& out);

/// The shutdown that a command asks for, once its client has the answer.
std::optional<core::stop_mode> stop_wanted_by(const pcp_request& asked);

/// What a command changes, for the log. Empty if it only asks.
std::string deed_of(const pcp_request& asked);

}  // namespace pgtorii::admin
