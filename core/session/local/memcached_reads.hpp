#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

/// Works like answer_from_cache() for results that are stored in memcached.
runtime::task<bool> answer_from_memcached(local_parts session, const unit& request,
                                          const unit_route& route);

}  // namespace pgtorii::core
