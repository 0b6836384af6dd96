#pragma once

#include "config/text/secret.hpp"

#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

/// The password file of the programs: lines of host:port:user:password. Source: Pgpool-II, "PCP
/// password file".
namespace pgtorii::admin::pcp_client {

/// Returns the password of the first line that fits. A field `*` fits everything; a backslash takes
/// the meaning from what follows it. With a `database` the lines are those of libpq's .pgpass.
std::optional<config::secret> find_password(std::string_view file, std::string_view host, int port,
                                            std::string_view user, std::string_view database = {});

/// Returns true if $PCPPASSFILE is set and not empty.
bool is_password_file_named();
/// Returns $PCPPASSFILE, or .pcppass in the home directory; empty if there is none.
std::string password_file_path();

/// Looks into a file. A missing one has no passwords; nor has one that others may read, or that is
/// no plain file, which `terminal` is told of.
std::optional<config::secret> read_password(const std::string& path, std::string_view host,
                                            int port, std::string_view user, std::ostream& terminal,
                                            std::string_view database = {});

}  // namespace pgtorii::admin::pcp_client
