#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// A setting that was found on a server. `sql` is empty if the setting has its default value.
struct found_setting {
    std::string name;  ///< In lower case.
    std::string sql;
    bool operator==(const found_setting&) const = default;
};

/// Returns a SET statement for a value as SHOW displays it.
std::string statement_to_set(std::string_view name, std::string_view value);
/// Does the same for a value in the format "escape" of encode(). The statement is plain ASCII.
std::string statement_to_set_escaped(std::string_view name, std::string_view value);

/// Returns, in order, the changes from one snapshot of a session's settings to another. The session
/// state check supplies the snapshots: the session user, the current user and lists of name=value,
/// with \x01 between them and \x02 within a list.
std::vector<found_setting> settings_between(std::string_view expected, std::string_view found);

}  // namespace pgtorii::core
