#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/route/router.hpp"

#include <optional>

namespace pgtorii::core {

// Sends the most common request of drivers: one self-contained statement, as [Parse] Bind
// [Describe] Execute Sync with the unnamed portal. It goes to one server, so it is handled as a
// whole and not message by message.

/// Returns false, and sends nothing, if the request needs the general path: for example, `link`
/// lacks the statement, or statements are logged. The caller must have discarded other sessions'
/// sequence values.
[[nodiscard]] bool send_single_statement(session_state& session, server_link& link,
                                         std::span<const std::byte> bytes);

}  // namespace pgtorii::core
