#pragma once

#include "config/parameters/settings.hpp"

#include <optional>
#include <string>
#include <string_view>

/// Maps `name`, the database name in a client's startup message, to a database and user on the
/// servers.
namespace pgtorii::config {

/// Whether allowed_database_list and denied_database_list let clients connect to `name`.
bool is_database_allowed(const settings& values, std::string_view name);

/// Returns the name of the database on the servers, according to database_alias_list.
std::string server_database_of(const settings& values, std::string_view name);

/// Returns the user from server_user_list as which all clients of this database log in to the
/// servers, or nullopt if they keep their own.
std::optional<std::string> server_user_of(const settings& values, std::string_view name);

}  // namespace pgtorii::config
