#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// A read that a standby has refused, or lost, before the client got anything of its answer, is run
// again on the primary.

/// The link was lost before it had answered anything that the client has seen: to a server that is
/// down, or after its refusal. Where only this connection has ended, the statement itself may be
/// the cause, or somebody's wish. True: the unit is to be run again, and the link is gone.
runtime::task<bool> may_retry_after_loss(client& client, lease& lease, unit_at_work& work,
                                         server_link& link);
/// Runs the unit again on the primary. Null: that can't be, and the client has been told.
runtime::task<server_link*> retry_on_primary(connection_parts session, const unit& what);
/// The primary has run what a standby has refused since it writes: that is remembered.
void remember_refusal(const client& client, const session_record& record, const unit_at_work& work);

}  // namespace pgtorii::core
