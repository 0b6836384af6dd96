#pragma once

#include "ha/view/number_text.hpp"

#include <cstdint>
#include <optional>
#include <string_view>

namespace pgtorii::ha {

/// Files that outlive the process are lines of a name, a space and a value; the last line has the
/// checksum (CRC-32C) of all the others.
std::uint32_t checksum_of(std::string_view text);

/// Takes the next line off `rest` and returns what stands behind `name` and a space. Returns
/// nullopt, and takes nothing, if the line has another name or no end.
std::optional<std::string_view> take_text_line(std::string_view& rest, std::string_view name);

/// The same for a line with one number.
template <class Number>
std::optional<Number> take_line(std::string_view& rest, std::string_view name, int base = 10)
{
    const auto value = take_text_line(rest, name);
    return value ? number_from<Number>(*value, base) : std::nullopt;
}

/// Takes the next word and the space behind it off `rest`; the last word is all that is left.
std::string_view take_word(std::string_view& rest);

}  // namespace pgtorii::ha
