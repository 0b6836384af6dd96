#pragma once

#include <string_view>

// Recognizes what PostgreSQL computes from the start time of the transaction.

namespace pgtorii::routing {

/// Returns true for now() and its relatives. `name` is that of a built-in function, without schema.
bool is_transaction_time_function(std::string_view name);

/// Returns true if a query or parameter may contain a relative time: 'now', 'today', 'tomorrow' or
/// 'yesterday'.
bool may_have_relative_time(std::string_view text);

/// Returns true if may_have_relative_time() may hold for a string constant in `sql`.
bool may_have_time_literal(std::string_view sql);

}  // namespace pgtorii::routing
