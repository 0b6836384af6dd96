#pragma once

#include "config/load/load.hpp"

#include <map>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// The beginning of the message about a name that is not in the parameter table.
inline constexpr std::string_view unknown_parameter_message = "unknown parameter ";

/// pgpool.conf as it was read at one time. A reload compares two of them.
struct config_file {
    std::string path;
    load_outcome loaded;
    std::map<std::string, std::string> texts;  ///< The file and its includes, by path.
};

/// Like load_file(), but keeps the texts.
config_file read_config_file(const std::string& path);

}  // namespace pgtorii::config
