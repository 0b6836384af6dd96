#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// Returns the settings that a connect_query makes, with lower-case names and with values as a
/// startup message gives them. Returns nullopt if it has statements other than SET and the SELECT
/// of a constant.
std::optional<std::map<std::string, std::string>> settings_of_connect_query(std::string_view query);

}  // namespace pgtorii::config
