#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/request/pipeline.hpp"

namespace pgtorii::core {

/// Makes the oldest queued request the current one, and records its effects and expected replies.
const queued_request& resume_queued(session_state& session, server_link& link);

/// Records the possible writes of all queued requests, whose replies will not be read.
void note_unanswered(session_state& session, server_link& link);

}  // namespace pgtorii::core
