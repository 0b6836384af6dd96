#pragma once

#include <boost/json/string.hpp>

#include <string_view>

namespace pgtorii::admin {

/// Returns the text with passwords masked. Bytes that are not UTF-8 become U+FFFD.
boost::json::string json_text(std::string_view text);

}  // namespace pgtorii::admin
