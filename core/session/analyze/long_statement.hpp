#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/session_state.hpp"
#include "routing/sql/fact_cache.hpp"

#include <cstddef>
#include <memory>

namespace pgtorii::core {

/// A longer statement is analyzed on a background thread, because it would keep the worker from its
/// other clients too long.
inline constexpr std::size_t inline_analysis_bytes_max = 256UL * 1024;

/// Analyzes the long Query or Parse of a request on a background thread. The worker's cache of
/// analyses knows the text as long as the result lives. If that is null, the worker analyzes the
/// text itself.
runtime::task<std::shared_ptr<const routing::analyzed_text>>
analyze_long_statement(client& client, std::size_t request_bytes);

/// Every client keeps the text of its unnamed statement, though drivers replace it after one use.
/// Drops a long one that the request has run, if these texts take too much memory.
void release_long_statement(session_state& session);

}  // namespace pgtorii::core
