#include "core/settings/lexical_settings.hpp"

#include "core/base/ascii.hpp"
#include "core/base/sql_text.hpp"
#include "core/settings/setting_kinds.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::array<std::string_view, 3> lexical_names{"backslash_quote", "client_encoding",
                                                        "standard_conforming_strings"};

/// Returns true if a quoted string has a backslash, or the prefix U&. Comments do not count: PHP
/// applications put class names with backslashes there.
bool has_escapes(std::string_view sql)
{
    if (sql.contains("&'")) return true;
    if (!sql.contains('\\')) return false;
    routing::lexer tokens{sql};
    for (auto each = tokens.next(); each.kind != routing::token_kind::end; each = tokens.next()) {
        if (each.text.starts_with('\'') && each.text.contains('\\')) return true;
    }
    return false;
}

/// Returns the SET of `name` without LOCAL, or an empty string for the value at start-up.
std::string statement_in(const settings_by_name* settings, std::string_view name)
{
    if (settings == nullptr) return {};
    const auto found = settings->find(std::string{name});
    return found == settings->end() ? std::string{} : routing::as_session_level(found->second);
}

setting_statement step_to(std::string_view name, const std::string& sql, bool is_local)
{
    const std::string setting{name};
    if (sql.empty())
        return {setting, is_local ? "SET LOCAL " + setting + " TO DEFAULT" : "RESET " + setting};
    return {setting, is_local ? as_local(sql) : sql};
}

/// Returns the last token of a SET, without quotes.
std::string_view last_word_of(std::string_view set)
{
    std::string_view last;
    routing::lexer tokens{set};
    for (auto each = tokens.next(); each.kind != routing::token_kind::end; each = tokens.next()) {
        if (each.text != ";") last = each.text;
    }
    return last.starts_with('\'') || last.starts_with('"') ? last.substr(1, last.size() - 2) : last;
}

/// The inverse of statement_in().
settings_by_name_ptr with_statement(const settings_by_name_ptr& settings, std::string_view name,
                                    std::string set)
{
    auto changed = settings ? *settings : settings_by_name{};
    if (set.empty())
        changed.erase(std::string{name});
    else
        changed[std::string{name}] = std::move(set);
    return changed.empty() ? nullptr : std::make_shared<settings_by_name>(std::move(changed));
}

}  // namespace

bool is_lexical_setting(std::string_view name)
{
    return std::ranges::contains(lexical_names, name);
}

bool depends_on(std::string_view sql, std::string_view name)
{
    if (name == "standard_conforming_strings") return has_escapes(sql);
    // By default, backslash_quote accepts \' only in some encodings.
    if (name == "client_encoding") return !is_ascii_sql(sql) || sql.contains("\\'");
    return name == "backslash_quote" && sql.contains("\\'");
}

bool depends_on_lexical_settings(std::string_view sql)
{
    return std::ranges::any_of(lexical_names,
                               [sql](std::string_view name) { return depends_on(sql, name); });
}

settings_by_name_ptr with_lexical_settings(const settings_by_name_ptr& settings,
                                           std::string_view sql,
                                           const settings_by_name_ptr& read_under)
{
    if (settings == read_under) return settings;
    auto result = settings;
    for (const auto name : lexical_names) {
        auto wanted = statement_in(read_under.get(), name);
        if (wanted == statement_in(settings.get(), name) || !depends_on(sql, name)) continue;
        result = with_statement(result, name, std::move(wanted));
    }
    return result;
}

settings_by_name_ptr with_value(const settings_by_name_ptr& settings, std::string_view name,
                                std::string_view value, std::string_view at_start_up)
{
    const auto set = statement_in(settings.get(), name);
    if (lower_case(set.empty() ? at_start_up : last_word_of(set)) == lower_case(value))
        return settings;
    if (value == at_start_up) return with_statement(settings, name, {});
    return with_statement(settings, name,
                          "SET " + std::string{name} + " = " + quote_literal(value, false));
}

bool may_have_become_nonstandard(std::string_view name, const settings_by_name_ptr& before,
                                 const settings_by_name_ptr& after, std::string_view at_start_up)
{
    const auto set = statement_in(after.get(), name);
    if (set == statement_in(before.get(), name)) return false;
    // Values have many spellings, so only the usual ones are trusted.
    constexpr std::array<std::string_view, 6> standard{"on",    "true",    "utf8",
                                                       "utf-8", "unicode", "sql_ascii"};
    const auto value = lower_case(set.empty() ? at_start_up : last_word_of(set));
    return !std::ranges::contains(standard, value) && !value.starts_with("latin") &&
           !value.starts_with("win125");
}

bool recorded_statement::operator==(const recorded_statement& other) const
{
    return sql == other.sql && (read_under && other.read_under ? *read_under == *other.read_under
                                                               : read_under == other.read_under);
}

void lexical_state::follow(const std::string& name, std::string_view sql)
{
    if (!is_lexical_setting(name)) return;
    if (sql.empty())
        settings_.erase(name);
    else
        settings_[name] = sql;
}

lexical_state::detour lexical_state::detour_for(const recorded_statement& statement,
                                                bool is_local) const
{
    detour steps;
    if (settings_.empty() && !statement.read_under) return steps;
    for (const auto name : lexical_names) {
        if (!depends_on(statement.sql, name)) continue;
        const auto present = statement_in(&settings_, name);
        const auto wanted = statement_in(statement.read_under.get(), name);
        if (wanted == present) continue;
        steps.before.push_back(step_to(name, wanted, is_local));
        steps.after.push_back(step_to(name, present, is_local));
    }
    return steps;
}

std::string as_local(std::string_view set)
{
    routing::lexer tokens{set};
    auto rest = set;
    const auto skip = [&rest](const routing::token& word) {
        rest.remove_prefix(static_cast<std::size_t>(word.text.end() - rest.begin()));
    };
    skip(tokens.next());
    const auto second = tokens.next();
    if (equals_ignoring_case(second.text, "session") ||
        equals_ignoring_case(second.text, "local")) {
        skip(second);
    }
    return "SET LOCAL" + std::string{rest};
}

}  // namespace pgtorii::core
