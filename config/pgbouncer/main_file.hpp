#pragma once

#include "config/load/config_file.hpp"
#include "config/text/problem.hpp"

#include <boost/system/result.hpp>

#include <string>

/// The file that -f names, which is a pgpool.conf or a pgbouncer.ini.
namespace pgtorii::config {

/// Loads the file. It is a pgbouncer.ini if it begins, after comments, with one of PgBouncer's
/// sections or with %include; or if it has no settings, and its name ends with ".ini".
config_file read_main_file(const std::string& path);

/// Reads the files of include_secrets or auth_file again, and takes the rest from `earlier`.
config_file reread_main_file_secrets(const config_file& earlier);

/// Returns `earlier` with another value of one of PgBouncer's settings, for the console's SET.
boost::system::result<config_file, problem>
with_override(const config_file& earlier, const std::string& name, const std::string& value);

}  // namespace pgtorii::config
