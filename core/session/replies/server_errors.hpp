#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/reply_ledger.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// Applies a server's error to the session. Returns true if the client receives it unchanged.
/// Otherwise the client receives the substitute in session_work::held, if there is one.
bool on_error(session_state& session, server_link& link, std::span<const std::byte> body,
              const protocol::step& reply);

}  // namespace pgtorii::core
