#pragma once

#include "ha/orders/sql_action_io.hpp"

namespace pgtorii::ha {

// An old primary may go on archiving. A standby that has not reached the new timeline would restore
// its segments and pass the fork, so restore_command gets a prefix that refuses them until then.
// Before PostgreSQL 14, that setting cannot be reloaded and is left alone.

/// Refuses `segment`, a file name, and the later segments of its timeline.
runtime::awaitable<void> add_archive_guard(sql_action& standby, std::string segment);
runtime::awaitable<order_result> remove_archive_guard(const order_target& target);

}  // namespace pgtorii::ha
