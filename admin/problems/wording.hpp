#pragma once

#include "admin/problems/configuration.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin::problems {

/// Truncates a server message to fit on a line.
std::string shortened(const std::string& message);

/// Returns `name` as a quoted SQL identifier.
std::string sql_name(std::string_view name);

/// Returns the shell command that stores a user's password in pool_passwd.
std::string passwd_command(const configuration& conf, std::string_view user);

/// Under a cluster manager, replaces the sentences of `hint` that recommend pgtorii rejoin.
std::string hint_for_manager(const configuration& conf, std::string_view hint);

/// Returns, for example, "node 1 (db1:5432)".
std::string place_of(const ha::node_config& node);

}  // namespace pgtorii::admin::problems
