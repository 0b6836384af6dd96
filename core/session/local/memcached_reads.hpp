#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// Answers the current request from memcached. Returns false on a miss, and then starts to record
/// the result if it is cacheable.
runtime::task<bool> answer_from_memcached(session_state& session, const request_framing& framing,
                                          const request_route& route);

}  // namespace pgtorii::core
