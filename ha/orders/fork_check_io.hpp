#pragma once

#include "ha/orders/conninfo_edit_io.hpp"

namespace pgtorii::ha {

/// Returns an SQL condition: the standby has WAL of `timeline` or of a later one.
std::string has_reached_timeline(std::uint32_t timeline);

/// Fails `standby` unless its WAL is part of the history of `primary`, which is on `timeline`. A
/// standby past the fork cannot stream, but its LSN would count as the confirmation of commits. A
/// standby on another timeline is first stopped from streaming ("sealed"), so that its LSN cannot
/// advance.
///
/// Returns true if the standby is known to have diverged.
runtime::awaitable<bool> check_fork(sql_action& standby, conninfo_edit& edit, sql_action& primary,
                                    std::uint32_t timeline, const failover_order& order);

/// Terminates one session that blocks the WAL replay of `node`, if there is any.
runtime::awaitable<void> end_recovery_conflict(sql_action& standby, int node);

}  // namespace pgtorii::ha
