#pragma once

#include "ha/orders/sql_action_io.hpp"

namespace pgtorii::ha {

/// Makes the standby's restore_command refuse `segment` and the later WAL of its timeline. Does
/// nothing before PostgreSQL 14, which cannot reload restore_command.
runtime::awaitable<void> add_archive_guard(sql_action& standby, std::string segment);
runtime::awaitable<order_result> remove_archive_guard(const order_target& target);

}  // namespace pgtorii::ha
