#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Gives up the pipeline's connection, and returns the queued requests that may run again to the
/// client's input. On a standby that is all of them. The pipeline ends if its queue is then empty.
void return_queued_to_input(client& client, session_work& work, server_link& link);

/// Answers each remaining request of a lost connection with an error, and ends the pipeline.
void fail_queued(session_state& session);

}  // namespace pgtorii::core
