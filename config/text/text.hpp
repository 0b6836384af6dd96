#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

/// `text` without blanks at its ends. Views into `text`.
std::string_view trimmed(std::string_view text);

/// The items of a list parameter: separators collapse, blanks around items go, empty items vanish.
/// There is no quoting. Views into `text`.
std::vector<std::string_view> split_list(std::string_view text, char separator);

/// `text` with escapes for control characters and for bytes that are no UTF-8: fit for a terminal
/// and a log.
std::string printable(std::string_view text);

/// `text` as a JSON string, its quotes included, which is valid UTF-8 on one line: a byte that is
/// no UTF-8 becomes U+FFFD, and control characters and line separators become escapes.
std::string json_quoted(std::string_view text);

/// `text` in double quotes for a message: control characters as escapes, cut when it is long.
std::string in_quotes(std::string_view text);

/// `text` without the digits that it ends with. A view into `text`.
std::string_view without_digits(std::string_view text);

}  // namespace pgtorii::config
