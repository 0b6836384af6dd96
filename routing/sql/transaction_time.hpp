#pragma once

#include <string_view>

// Recognizes what PostgreSQL computes from the start time of the transaction.

namespace pgtorii::routing {

/// Returns true for now() and its relatives. `name` is that of a built-in function, without schema.
bool is_transaction_time_function(std::string_view name);

/// Whether a text, or a parameter, may name a moment that PostgreSQL reads as a time: 'now',
/// 'today', 'tomorrow', 'yesterday'.
bool may_name_moment(std::string_view text);

/// Returns true if may_name_moment() may hold for a string constant in `sql`.
bool may_have_time_literal(std::string_view sql);

}  // namespace pgtorii::routing
