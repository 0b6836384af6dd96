#pragma once

#include "ha/view/number_text.hpp"

#include <cstdint>
#include <optional>
#include <string_view>

namespace pgtorii::ha {

/// State files consist of lines with a name, a space and a value. The last line has this checksum
/// (CRC-32C) of all the others.
std::uint32_t checksum_of(std::string_view text);

/// Consumes the next line of `rest`, and returns the text after `name` and a space. Returns
/// nullopt, and consumes nothing, if the line has another name or no newline.
std::optional<std::string_view> take_text_line(std::string_view& rest, std::string_view name);

/// Like take_text_line(), for a line whose value is a number.
template <class Number>
std::optional<Number> take_line(std::string_view& rest, std::string_view name, int base = 10)
{
    const auto value = take_text_line(rest, name);
    return value ? number_from<Number>(*value, base) : std::nullopt;
}

/// Consumes and returns the next word of `rest`. A space after the word is consumed too.
std::string_view take_word(std::string_view& rest);

}  // namespace pgtorii::ha
