#pragma once

#include "core/session/parts/stage_parts.hpp"

// The sixth stage: sends a request to a server.

namespace pgtorii::core {

/// Sends a request, or a segment of one, on the connection that was checked out for it.
void send_request(send_parts session, server_link& link, const unit& what);

}  // namespace pgtorii::core
