#pragma once

#include "ha/orders/sql_action_io.hpp"

namespace pgtorii::ha {

/// See archive_guard.hpp. Does nothing before PostgreSQL 14, which cannot reload restore_command.
runtime::awaitable<void> add_archive_guard(sql_action& standby, std::string segment);
runtime::awaitable<order_result> remove_archive_guard(const order_target& target);

}  // namespace pgtorii::ha
