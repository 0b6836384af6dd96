#pragma once

#include "ha/view/cluster_config.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Returns the values of primary_conninfo to try for an old primary that is to follow `candidate`:
/// its own from an earlier time as a standby, then the candidate's. `name` is its application_name;
/// if that is empty, it never gets the candidate's.
std::vector<std::string> conninfos_for_demotion(std::string_view own, std::string_view candidates,
                                                const node_config& candidate,
                                                const std::string& name);

/// Returns a libpq service file that defines the service "pgtorii", without the last newline; empty
/// if that format cannot hold the options.
std::string service_file_of(std::string_view conninfo);

/// Returns a statement with which the psql in a server's `directory` opens a replication connection
/// to that service. The shell command `exit_test` turns $status and $error into the exit status.
std::string replication_test_of(const std::string& directory, std::string_view service_file,
                                std::string_view exit_test);

}  // namespace pgtorii::ha
