#pragma once

#include "core/base/ascii.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii {

/// Returns a string constant that reads the same whatever standard_conforming_strings is. Unless
/// `is_always_escaped`, it has the prefix E only if it has a backslash.
inline std::string quote_literal(std::string_view value, bool is_always_escaped = true)
{
    const bool is_escaped = is_always_escaped || value.contains('\\');
    std::string quoted = is_escaped ? "E'" : "'";
    for (const char each : value) {
        if (each == '\'' || each == '\\') quoted.push_back(each);
        quoted.push_back(each);
    }
    quoted.push_back('\'');
    return quoted;
}

/// Returns the names in the value of a setting such as search_path; at least one.
inline std::vector<std::string> split_identifiers(std::string_view list)
{
    std::vector<std::string> names(1);
    bool is_quoted = false;
    for (std::size_t i = 0; i < list.size(); ++i) {
        const char each = list[i];
        if (each == '"' && is_quoted && list.substr(i + 1).starts_with('"')) {
            names.back().push_back(list[++i]);
        } else if (each == '"') {
            is_quoted = !is_quoted;
        } else if (is_quoted) {
            names.back().push_back(each);
        } else if (each == ',') {
            names.emplace_back();
        } else if (static_cast<unsigned char>(each) > ' ') {
            names.back().push_back(lower_case(each));
        }
    }
    return names;
}

}  // namespace pgtorii
