#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// A page of the manual, made from the tables of options and parameters: "pgtorii.1" and
/// "pgtorii-config.5" for man, "parameters.md" and "reasons.md" for docs/, "completion.bash" for
/// the shell. Returns nullopt if there is no such page.
std::optional<std::string> manual_page(std::string_view name);

}  // namespace pgtorii::admin
