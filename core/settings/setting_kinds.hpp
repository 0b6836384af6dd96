#pragma once

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::core {

/// Settings that decide what a text means when it is parsed: constants become values then, and stay
/// so in a prepared statement.
inline bool is_of_texts(std::string_view name)
{
    constexpr std::array<std::string_view, 11> names{
        "datestyle",       "intervalstyle", "timezone",
        "client_encoding", "xmloption",     "standard_conforming_strings",
        "backslash_quote", "array_nulls",   "transform_null_equals",
        "lc_monetary",     "lc_time"};
    return std::ranges::find(names, name) != names.end();
}

/// Who the session is: other settings may be allowed to some only.
inline bool is_of_identity(std::string_view name)
{
    return name == "role" || name == "session_authorization";
}

/// Of SET SESSION CHARACTERISTICS, which makes the settings default_transaction_...
inline constexpr std::string_view characteristics = "session characteristics";

/// Names of text search configurations are looked up when they are set.
inline constexpr std::string_view named_object = "default_text_search_config";

}  // namespace pgtorii::core
