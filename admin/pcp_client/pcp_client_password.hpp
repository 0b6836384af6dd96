#pragma once

#include "config/text/secret.hpp"

#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

/// The password file of the pcp_* programs: lines of host:port:user:password.
/// Source: Pgpool-II, "PCP password file".
namespace pgtorii::admin::pcp_client {

/// Returns the password of the first matching line. A field `*` matches anything, and a backslash
/// escapes the next character. If `database` is given, the lines have the format of libpq's
/// .pgpass.
std::optional<config::secret> find_password(std::string_view file, std::string_view host, int port,
                                            std::string_view user, std::string_view database = {});

/// Returns true if $PCPPASSFILE is set and not empty.
bool is_password_file_named();
/// Returns $PCPPASSFILE, or .pcppass in the home directory; empty if there is none.
std::string password_file_path();

/// Looks up the password in a file, and returns nullopt if there is none. Ignores the file, with a
/// warning on `terminal`, if other users can access it or if it is not a regular file.
std::optional<config::secret> read_password(const std::string& path, std::string_view host,
                                            int port, std::string_view user, std::ostream& terminal,
                                            std::string_view database = {});

}  // namespace pgtorii::admin::pcp_client
