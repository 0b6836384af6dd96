#include "ha/view/shell_word.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

bool is_plain(char c)
{
    constexpr std::string_view others = "._:/-";
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           others.contains(c);
}

}  // namespace

std::string shell_word(std::string_view text)
{
    if (std::ranges::all_of(text, is_plain)) return std::string{text};
    std::string quoted = "'";
    for (const char c : text) {
        if (c == '\'')
            quoted += "'\\''";
        else
            quoted += c;
    }
    return quoted + "'";
}

}  // namespace pgtorii::ha
