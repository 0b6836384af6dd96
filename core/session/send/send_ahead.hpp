#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Sends the requests in the client's input that follow `current`, which runs on `link`, until one
/// depends on an outstanding reply. They are then queued in session_work::pipeline.
void send_ahead(session_state& session, server_link& link, const request_framing& current);

}  // namespace pgtorii::core
