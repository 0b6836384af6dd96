#pragma once

#include "ha/orders/sql_action_io.hpp"

namespace pgtorii::ha {

/// Returns the standby's restore_command; empty before PostgreSQL 14, which cannot reload it.
runtime::awaitable<std::string> reloadable_restore_command(sql_action& standby);

/// Makes a reloadable restore_command refuse `segment` and the later WAL of its timeline.
runtime::awaitable<void> add_archive_guard(sql_action& standby, std::string segment);
/// Adds a guard before a promotion, when only the end of the candidate's WAL is known, and not the
/// fork. The guard of an earlier fork is kept.
runtime::awaitable<order_result> guard_archive_before_promotion(const order_target& target,
                                                                const failover_order& order);

runtime::awaitable<void> remove_archive_guard(sql_action& standby);
runtime::awaitable<order_result> remove_archive_guard(const order_target& target);

}  // namespace pgtorii::ha
