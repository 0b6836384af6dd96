#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// DateStyle has two parts, the output format and the field order, and a SET keeps the parts that
/// it does not name. Returns a SET with the effect of `set` after `previous`, whatever value the
/// connection has. `previous` is an earlier result, or empty for the default. Returns nullopt if
/// the value cannot be read, as with backslash escapes.
std::optional<std::string> complete_date_style(std::string_view set, std::string_view previous,
                                               bool is_local);

}  // namespace pgtorii::core
