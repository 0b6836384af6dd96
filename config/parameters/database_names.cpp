#include "config/parameters/database_names.hpp"

#include "config/text/text.hpp"

#include <algorithm>

namespace pgtorii::config {
namespace {

/// Truncates a name to 63 bytes, as PostgreSQL and pgtorii do with those in a startup message.
std::string_view significant(std::string_view name)
{
    constexpr std::size_t name_bytes_max = 63;
    return trimmed(name).substr(0, name_bytes_max);
}

bool is_listed(const string_list& list, std::string_view name)
{
    return std::ranges::any_of(
        list, [name](std::string_view each) { return each == "*" || significant(each) == name; });
}

/// Returns the value of the last "name:value" pair for this name, or else for "*". Returns nullopt
/// if there is no such pair, or if its value is "*".
std::optional<std::string> mapped_name(const string_list& pairs, std::string_view name)
{
    std::optional<std::string_view> exact;
    std::string_view fallback = "*";
    for (const std::string_view item : pairs) {
        const auto colon = item.find(':');
        const auto left = significant(item.substr(0, colon));
        const auto right = significant(item.substr(colon + 1));
        if (left == name) exact = right;
        if (left == "*") fallback = right;
    }
    const auto found = exact.value_or(fallback);
    return found == "*" ? std::nullopt : std::optional{std::string{found}};
}

}  // namespace

bool is_database_allowed(const settings& values, std::string_view name)
{
    const auto& allowed = values.allowed_database_list;
    return (allowed.empty() || is_listed(allowed, name)) &&
           !is_listed(values.denied_database_list, name);
}

std::string server_database_of(const settings& values, std::string_view name)
{
    return mapped_name(values.database_alias_list, name).value_or(std::string{name});
}

std::optional<std::string> server_user_of(const settings& values, std::string_view name)
{
    return mapped_name(values.server_user_list, name);
}

}  // namespace pgtorii::config
