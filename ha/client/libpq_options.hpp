#pragma once

#include "ha/client/conninfo.hpp"
#include "ha/view/cluster_config.hpp"

#include <expected>
#include <functional>
#include <string>
#include <string_view>

/// The meaning of libpq's connection options for pgtorii's own client.
namespace pgtorii::ha {

/// Returns the value of an environment variable, or null.
using environment_reader = std::function<const char*(const char* name)>;

/// Parses a connection string, and completes it from its service and then from the environment, as
/// libpq does. Fails on an unknown option, and on a demand that sql_client cannot meet. Options
/// that only tune libpq are accepted. No message has a password.
std::expected<conninfo_options, std::string> resolve_conninfo(std::string_view conninfo,
                                                              const std::string& home,
                                                              const environment_reader& variable);

/// Parses the value of require_auth.
std::expected<login_methods, std::string> allowed_login_methods(std::string_view require_auth);

}  // namespace pgtorii::ha
