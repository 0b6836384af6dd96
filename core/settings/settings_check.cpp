#include "core/settings/settings_check.hpp"

#include "core/base/ascii.hpp"
#include "core/base/sql_text.hpp"

#include <algorithm>
#include <map>

namespace pgtorii::core {

namespace {

std::string_view take_part(std::string_view& rest)
{
    const auto part = rest.substr(0, rest.find_first_of("\x01\x02"));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    return part;
}

struct settings_snapshot {
    std::string_view session_user;
    std::string_view current_user;
    std::map<std::string, std::string_view> values;

    explicit settings_snapshot(std::string_view text)
        : session_user(take_part(text)),
          current_user(take_part(text))
    {
        while (!text.empty()) {
            const auto part = take_part(text);
            const auto sign = part.find('=');
            if (sign == std::string_view::npos) continue;
            values.emplace(lower_case(part.substr(0, sign)), part.substr(sign + 1));
        }
    }
};

/// Quotes each part of the name, since it may be a keyword: "app"."user".
std::string quoted_setting(std::string_view name)
{
    std::string quoted = "\"";
    for (const char each : name) {
        if (each == '"') quoted.push_back(each);
        if (each == '.')
            quoted += "\".\"";
        else
            quoted.push_back(each);
    }
    return quoted + '"';
}

/// Returns the items of a list of names as separate string literals, because SET would quote the
/// whole list as one name.
std::string list_constants(std::string_view value)
{
    std::string constants;
    for (const auto& each : split_identifiers(value))
        constants.append(constants.empty() ? "" : ", ").append(quote_literal(each));
    return constants;
}

}  // namespace

std::string statement_to_set(std::string_view name, std::string_view value)
{
    const bool is_list =
        name == "search_path" || name == "temp_tablespaces" || name.ends_with("_preload_libraries");
    return "SET " + quoted_setting(name) + " TO " +
           (is_list ? list_constants(value) : quote_literal(value));
}

std::string statement_to_set_escaped(std::string_view name, std::string_view value)
{
    // An E string has the same escapes, so undo the doubling of their backslashes.
    auto sql = statement_to_set(name, value);
    for (auto at = sql.find('\\'); at != std::string::npos; at = sql.find('\\', at + 1))
        sql.erase(at, 1);
    return sql;
}

std::vector<found_setting> settings_between(std::string_view expected, std::string_view found)
{
    const settings_snapshot before{expected};
    const settings_snapshot after{found};
    std::vector<found_setting> changes;
    for (const auto& [name, value] : before.values) {
        if (!after.values.contains(name)) changes.push_back({name, {}});
    }
    // Set the values before changing the user, because the new user may have fewer privileges.
    for (const auto& [name, value] : after.values) {
        const auto existing = before.values.find(name);
        if (existing == before.values.end() || existing->second != value)
            changes.push_back({name, statement_to_set(name, value)});
    }
    // The server has sent all values in the new encoding.
    std::ranges::stable_partition(
        changes, [](const found_setting& each) { return each.name == "client_encoding"; });
    const bool is_other_user = after.session_user != before.session_user;
    if (is_other_user) {
        changes.push_back({"session_authorization",
                           statement_to_set("session_authorization", after.session_user)});
    }
    if (after.current_user != (is_other_user ? after.session_user : before.current_user)) {
        const bool is_own = after.current_user == after.session_user;
        changes.push_back({"role", statement_to_set("role", is_own ? "none" : after.current_user)});
    }
    return changes;
}

}  // namespace pgtorii::core
