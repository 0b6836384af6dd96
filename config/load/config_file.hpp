#pragma once

#include "config/load/load.hpp"

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// The beginning of the message about a name that is not in the parameter table.
inline constexpr std::string_view unknown_parameter_message = "unknown parameter ";

struct pgbouncer_access;

/// The main configuration file as it was read at one time. A reload compares two of them.
struct config_file {
    std::string path;
    load_outcome loaded;
    std::map<std::string, std::string> texts;  ///< The file and its includes, by path.
    std::set<std::string> secret_files{};      ///< The paths of include_secrets or auth_file.
    /// Set if the file is a pgbouncer.ini without errors.
    std::shared_ptr<const pgbouncer_access> pgbouncer{};
    /// The values of the console's SET, by PgBouncer's names.
    std::map<std::string, std::string> overrides{};
};

/// Loads the file and its includes, and keeps their text for reread_secret_files().
config_file read_config_file(const std::string& path);

/// Reads the files of include_secrets again, and takes all other texts from `earlier`.
config_file reread_secret_files(const config_file& earlier);

}  // namespace pgtorii::config
