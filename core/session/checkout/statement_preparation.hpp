#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Prepares statements on a link before a unit goes there, and waits for what the server says.

/// Prepares what a Query names in SQL on a link that lacks it. False: it is to run what can't be
/// prepared any more (the table is gone), and the client has been told so, as by a server that has
/// had the statement all the time.
runtime::task<bool> replay_statements(loss_parts session, server_link& link);
/// A client that reads a result by what it was told of it before.
bool must_check_result_type(analysis_parts session, const unit& what, server_link& link);
/// Prepares such statements and asks what they give. False: something else than their client was
/// told, or they can't be prepared; the client has its error, as from a server that has had them
/// all the time.
runtime::task<bool> replay_and_describe(loss_parts session, server_link& link);

}  // namespace pgtorii::core
