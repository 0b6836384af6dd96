#include "config/pgbouncer/connect_query.hpp"

#include "core/base/ascii.hpp"

#include <re2/re2.h>

#include <algorithm>
#include <array>

namespace pgtorii::config {
namespace {

/// Returns the contents of a quoted string or identifier, or an unquoted word in lower case.
std::string sql_token_value(std::string_view token)
{
    const char quote = token.front();
    if (quote != '\'' && quote != '"') return lower_case(token);
    std::string value;
    for (std::size_t at = 1; at + 1 < token.size(); at += token[at] == quote ? 2U : 1U)
        value += token[at];
    return value;
}

/// Returns an item of a setting like search_path, which SET quotes as an identifier.
std::string sql_list_item(const std::string& item)
{
    static const RE2 plain{"[a-z_][a-z0-9_]*"};
    if (RE2::FullMatch(item, plain)) return item;
    std::string quoted{'"'};
    for (const char c : item) quoted.append(c == '"' ? 2 : 1, c);
    return quoted + '"';
}

/// Consumes SET up to its value, and returns the name of the setting or an empty string.
std::string consume_set_target(re2::StringPiece& rest)
{
    static const RE2 general{
        R"((?i)set\s+(?:session\s+)?([a-z_][\w.]*|"[\w.]+")(?:\s*=|\s+to\b)\s*)"};
    static const RE2 special{R"((?i)set\s+(?:session\s+)?(time\s+zone|names|schema|role)\b\s*)"};
    std::string name;
    if (RE2::Consume(&rest, general, &name)) return lower_case(sql_token_value(name));
    if (!RE2::Consume(&rest, special, &name)) return {};
    name = lower_case(name);
    if (name == "names") return "client_encoding";
    if (name == "schema") return "search_path";
    return name == "role" ? name : "timezone";
}

/// Consumes one SET, and applies it to `settings`. Returns false if there is none.
bool consume_set(re2::StringPiece& rest, std::map<std::string, std::string>& settings)
{
    constexpr std::array<std::string_view, 4> identifier_lists{
        "search_path", "temp_tablespaces", "session_preload_libraries", "local_preload_libraries"};
    // These have another meaning, or none, at the start of a session.
    constexpr std::array<std::string_view, 5> unfit_names{
        "session_authorization", "transaction_read_only", "transaction_isolation",
        "transaction_deferrable", "seed"};
    static const RE2 item{R"(('(?:[^']|'')*'|"(?:[^"]|"")+"|[-+]?\d+(?:\.\d+)?|[A-Za-z_]\w*)\s*)"};
    static const RE2 comma{R"(,\s*)"};
    const auto name = consume_set_target(rest);
    if (name.empty() || std::ranges::contains(unfit_names, name)) return false;
    const bool has_identifiers = std::ranges::contains(identifier_lists, name);
    std::string value;
    for (std::string token; RE2::Consume(&rest, item, &token); value += ", ") {
        const auto word = lower_case(token);
        if (word == "default" || (name == "timezone" && word == "local")) {
            settings.erase(name);
            return value.empty();
        }
        value += has_identifiers ? sql_list_item(sql_token_value(token)) : sql_token_value(token);
        if (RE2::Consume(&rest, comma)) continue;
        settings[name] = value;
        return true;
    }
    return false;
}

}  // namespace

std::optional<std::map<std::string, std::string>> settings_of_connect_query(std::string_view query)
{
    static const RE2 separators{R"([\s;]*)"};
    static const RE2 constant{R"((?i)select\s+(?:\d+|true|null|'[^']*')\s*)"};
    std::map<std::string, std::string> settings;
    re2::StringPiece rest{query.data(), query.size()};
    while (RE2::Consume(&rest, separators) && !rest.empty()) {
        if (!RE2::Consume(&rest, constant) && !consume_set(rest, settings)) return std::nullopt;
        if (!rest.empty() && rest[0] != ';') return std::nullopt;
    }
    return settings;
}

}  // namespace pgtorii::config
