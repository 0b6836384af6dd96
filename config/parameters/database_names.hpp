#pragma once

#include "config/parameters/definitions.hpp"
#include "config/parameters/settings.hpp"

#include <optional>
#include <string>
#include <string_view>

/// Maps `name`, the database name in a client's startup message, to a database and user on the
/// servers.
namespace pgtorii::config {

/// Returns the definition that applies to `name`, which may be the fallback, or null if the name
/// belongs to the managed cluster.
database_definition_ptr definition_of(const settings& values, std::string_view name);
user_definition_ptr user_definition_of(const settings& values, std::string_view user);

/// Returns true if there are backends, or backend_discovery may find some.
bool has_managed_cluster(const settings& values);
/// Returns true if there are database definitions, and no managed cluster. That always holds for a
/// pgbouncer.ini, even without names.
bool has_only_definitions(const settings& values);

/// Derives the settings for the clients of a defined name. They have one backend, and none of the
/// managed cluster's logins, routing or caching. An empty auth_dbname means the client's database.
settings settings_of(const settings& values, const database_definition_ptr& definition);
/// Returns the servers on which the auth_query of a defined name runs.
std::vector<server_host> lookup_hosts_of(const settings& values,
                                         const database_definition& definition);
/// Returns such settings with the timeouts of the users' definitions, or nullopt if there are none.
std::optional<settings> with_user_timeouts(const settings& derived, std::string_view login_user,
                                           std::string_view server_user);

// The following functions take the settings that apply to the client.

/// Whether allowed_database_list and denied_database_list let clients connect to `name`.
bool is_database_allowed(const settings& values, std::string_view name);

/// Returns the name of the database on the servers, according to database_alias_list.
std::string server_database_of(const settings& values, std::string_view name);

/// Returns the user from server_user_list as which all clients of this database log in to the
/// servers, or nullopt if they keep their own.
std::optional<std::string> server_user_of(const settings& values, std::string_view name);

}  // namespace pgtorii::config
