#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

/// answer_from_cache() where results are in memcached.
runtime::task<bool> answer_from_memcached(session_state& session, const unit& what,
                                          const unit_route& route);

}  // namespace pgtorii::core
