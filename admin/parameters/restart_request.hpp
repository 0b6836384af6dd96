#pragma once

#include "admin/parameters/parameter_rules.hpp"

#include <string>
#include <string_view>

/// The files by which a superuser asks the supervisor of a server for a restart. The server writes
/// them into its data directory, by COPY. No I/O.
namespace pgtorii::admin::parameters {

/// Holds the postmaster's process ID. The supervisor removes it when it begins the restart.
inline constexpr const char* restart_file_name = "pgtorii_restart";
/// Holds the changes that undo a trial of new values, in case the server does not start with them.
inline constexpr const char* undo_file_name = "pgtorii_undo";

/// Returns the query whose rows are the contents of the undo file.
std::string undo_query(const change_map& undo);
change_map parse_undo_file(std::string_view text);

}  // namespace pgtorii::admin::parameters
