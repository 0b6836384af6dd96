#pragma once

#include "config/parameters/settings.hpp"

#include <optional>
#include <string>
#include <string_view>

/// What the database name in a client's startup message stands for. `name` is that name.
namespace pgtorii::config {

/// By allowed_database_list and denied_database_list.
bool is_database_allowed(const settings& values, std::string_view name);

/// The name of the database on the servers, by database_alias_list.
std::string server_database_of(const settings& values, std::string_view name);

/// The user that all its clients are on the servers, by server_user_list. Nullopt: their own.
std::optional<std::string> server_user_of(const settings& values, std::string_view name);

}  // namespace pgtorii::config
