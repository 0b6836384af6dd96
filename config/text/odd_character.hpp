#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// A character that word processors, web pages and phones put in the place of a plain one: a curly
/// quote, a no-break space, a long dash.
struct odd_character {
    std::size_t at = 0;      ///< Offset of its first byte.
    std::size_t length = 0;  ///< In bytes.
    std::string name;        ///< For a message: "a no-break space (U+00A0)".
    std::string_view plain;  ///< What stands for it in a configuration file; may be empty.
    bool is_blank = false;   ///< It looks like a blank, or like nothing.
};

/// The first odd character of `text`, which is in UTF-8 or, where its bytes are no UTF-8, in
/// Windows-1252. A backtick counts as one.
std::optional<odd_character> find_odd_character(std::string_view text);

/// `text` with plain characters in the place of odd ones.
std::string with_plain_characters(std::string_view text);

/// Bytes of the character of UTF-8 at the head of `text`; 0 if there is none.
std::size_t utf8_length(std::string_view text);

/// Whether all of `text` is UTF-8.
bool is_utf8(std::string_view text);

}  // namespace pgtorii::config
