#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// A character that word processors, web pages and phones substitute for an ASCII one, such as a
/// curly quote, a no-break space or a long dash.
struct odd_character {
    std::size_t at = 0;      ///< Offset of its first byte.
    std::size_t length = 0;  ///< In bytes.
    std::string name;        ///< For a message: "a no-break space (U+00A0)".
    std::string_view plain;  ///< The ASCII replacement; may be empty.
    bool is_blank = false;   ///< The character looks like a space or is invisible.
};

/// Finds the first typographic lookalike of an ASCII character, or backtick, in `text`. Bytes that
/// are not valid UTF-8 are read as Windows-1252.
std::optional<odd_character> find_odd_character(std::string_view text);

/// Returns `text` with curly quotes, no-break spaces and the like replaced by their ASCII
/// equivalents.
std::string with_plain_characters(std::string_view text);

/// Returns the length of the first UTF-8 character of `text`, or 0 if it is missing or invalid.
std::size_t utf8_length(std::string_view text);

/// Whether all of `text` is UTF-8.
bool is_utf8(std::string_view text);

}  // namespace pgtorii::config
