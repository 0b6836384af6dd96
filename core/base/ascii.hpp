#pragma once
// ASCII digits and case folding, independent of the locale. Other bytes are left unchanged.

#include <algorithm>
#include <string>
#include <string_view>

namespace pgtorii {

constexpr bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

constexpr char lower_case(char c)
{
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

inline std::string lower_case(std::string_view text)
{
    std::string lower(text);
    for (char& c : lower) c = lower_case(c);
    return lower;
}

inline std::string upper_case(std::string_view text)
{
    std::string upper(text);
    for (char& c : upper) {
        if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
    }
    return upper;
}

constexpr bool equals_ignoring_case(std::string_view left, std::string_view right)
{
    return left.size() == right.size() &&
           std::equal(left.begin(), left.end(), right.begin(),
                      [](char a, char b) { return lower_case(a) == lower_case(b); });
}

}  // namespace pgtorii
