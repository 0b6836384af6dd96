#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// A setting as a server has it. Empty `sql`: at its default.
struct found_setting {
    std::string name;  ///< In lower case.
    std::string sql;
    bool operator==(const found_setting&) const = default;
};

/// The SET that gives a setting the value that a server shows.
std::string statement_to_set(std::string_view name, std::string_view value);

/// What leads from one look of a session's settings to another, in order. A look is what an audit
/// is told: the session user, the current user and lists of name=value, with \x01 between them and
/// \x02 within a list.
std::vector<found_setting> settings_between(std::string_view expected, std::string_view found);

}  // namespace pgtorii::core
