#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Sends a unit, or a segment of one, to the link that was made ready for it.
void send_request(send_parts session, server_link& link, const unit& what);

}  // namespace pgtorii::core
