#pragma once

#include <string>
#include <string_view>

namespace pgtorii::core {

/// DateStyle has two parts, the output format and the field order, and a SET keeps the parts that
/// it does not name. Returns a SET with the effect of `value` after `previous`, whatever style the
/// connection has. `previous` is an earlier result, or empty for the default.
std::string complete_date_style(std::string_view value, std::string_view previous, bool is_local);

}  // namespace pgtorii::core
