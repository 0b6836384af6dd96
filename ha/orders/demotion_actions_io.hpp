#pragma once

#include "ha/orders/server_actions_io.hpp"

#include <string>

/// The SQL that makes the primary `target.node` a standby of `target.other` at its next start.
namespace pgtorii::ha {

/// Verifies that the primary could follow the candidate, and returns the primary_conninfo for that.
/// Changes no setting. `name` is its application_name, or empty if that is unknown.
runtime::awaitable<order_result> prepare_demotion(order_target target, std::string name);

/// Creates the server's slot on the candidate, sets primary_conninfo, and creates standby.signal
/// last.
runtime::awaitable<order_result> demote_server(order_target target, std::string conninfo);

/// Removes standby.signal. Fails, and leaves the file, if the server is in recovery.
runtime::awaitable<order_result> remove_standby_signal(order_target target);

}  // namespace pgtorii::ha
