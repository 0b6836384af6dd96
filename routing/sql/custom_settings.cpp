#include "routing/sql/custom_settings.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>
#include <initializer_list>

namespace pgtorii::routing {

namespace {

constexpr int depth_max = 3;  // of texts in texts that are executed

std::string_view without_quotes(std::string_view text)
{
    const auto mark = text.front() == '$' ? text.find('$', 1) + 1 : 1;
    return text.size() < 2 * mark ? std::string_view{} : text.substr(mark, text.size() - 2 * mark);
}

/// What comes behind SET.
bool names_custom(lexer& tokens)
{
    auto word = tokens.next();
    if (equals_ignoring_case(word.text, "local")) return false;
    if (equals_ignoring_case(word.text, "session")) word = tokens.next();
    return tokens.next().text == ".";
}

constexpr int call_token_count_max = 200;  // keeps the whole scan linear

/// Returns true if the last of the arguments that `tokens` begin with is the constant TRUE.
bool is_local_call(lexer tokens)
{
    bool starts_argument = false;
    bool is_true = false;
    for (int count = 0, depth = 0; count < call_token_count_max; ++count) {
        const auto next = tokens.next();
        if (next.text == "(") ++depth;
        if (next.text == ")" && --depth < 0) return is_true;
        is_true = starts_argument && equals_ignoring_case(next.text, "true");
        starts_argument = next.text == ",";
    }
    return false;
}

/// What comes behind set_config.
bool gives_custom(lexer& tokens)
{
    if (tokens.next().text != "(" || is_local_call(tokens)) return false;
    const auto name = tokens.next();
    return name.kind != token_kind::string || name.text.contains('.');
}

bool sets_custom(std::string_view code, int depth)
{
    lexer tokens{code};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (each.kind == token_kind::string && depth < depth_max &&
            sets_custom(without_quotes(each.text), depth + 1)) {
            return true;
        }
        if (each.kind != token_kind::word) continue;
        // Each looks ahead on its own: what it passes may be the next SET.
        auto ahead = tokens;
        if (equals_ignoring_case(each.text, "set") && names_custom(ahead)) return true;
        if (equals_ignoring_case(each.text, "set_config") && gives_custom(ahead)) return true;
    }
    return false;
}

bool is_one_of(const token& word, std::initializer_list<std::string_view> wanted)
{
    return std::ranges::any_of(wanted,
                               [&](auto each) { return equals_ignoring_case(word.text, each); });
}

bool is_identifier(const token& word)
{
    return word.kind == token_kind::word || word.kind == token_kind::quoted_word;
}

/// Returns the contents of a string or a quoted name, or a word in lower case.
std::string value_of_token(const token& word)
{
    if (word.kind == token_kind::word) return lower_case(word.text);
    const auto inner = without_quotes(word.text);
    const char quote = word.text.front();
    std::string value;
    for (std::size_t i = 0; i < inner.size(); i += inner[i] == quote && quote != '$' ? 2 : 1)
        value.push_back(inner[i]);
    return value;
}

void add_hint(const std::string& name, bool is_whole, bool lasts, setting_hints& into)
{
    if (is_whole && is_checkable_setting(name))
        into.names.push_back(name);
    else if (!is_whole || name.contains('.'))
        into.has_computed_name |= lasts;
}

/// Reads what follows the command SET.
void scan_set(lexer tokens, setting_hints& into)
{
    auto word = tokens.next();
    const bool is_local = is_one_of(word, {"local"});
    if (is_one_of(word, {"local", "session"})) word = tokens.next();
    if (is_one_of(word,
                  {"role", "authorization", "schema", "time", "constraints", "transaction"}) &&
        lexer{tokens}.next().text != ".")
        return;
    std::string name;
    for (; is_identifier(word); word = tokens.next()) {
        name += lower_case(value_of_token(word));
        word = tokens.next();
        if (word.text != ".") break;
        name += '.';
    }
    const bool is_whole = !name.empty() && !name.ends_with('.') &&
                          (word.kind == token_kind::word || word.text.starts_with('='));
    into.has_computed_local_name |= is_local && !is_whole;
    add_hint(name, is_whole, !is_local, into);
}

/// Reads the arguments of set_config() or current_setting().
void scan_setting_call(lexer tokens, bool is_setter, setting_hints& into)
{
    const bool is_local = is_setter && is_local_call(tokens);
    const auto first = tokens.next();
    const auto name = first.kind == token_kind::string ? lower_case(value_of_token(first)) : "";
    auto next = tokens.next();
    while (next.kind == token_kind::word || next.text == ":") next = tokens.next();  // casts
    const bool is_whole = !name.empty() && is_one_of(next, {",", ")"});
    into.has_computed_local_name |= is_local && !is_whole;
    add_hint(name, is_whole, is_setter && !is_local, into);
}

/// Fills in the first placeholder of format() if its argument, which `rest` has, is a constant.
void apply_first_argument(std::string& format, lexer rest)
{
    const auto place = format.find('%');
    if (place == std::string::npos || format.compare(place, 2, "%L") != 0 ||
        rest.next().text != ",")
        return;
    const auto argument = rest.next();
    if (argument.kind == token_kind::string && is_one_of(rest.next(), {",", ")"}))
        format.replace(place, 2, argument.text);
}

/// `may_start`: a statement may begin with the first word. It does not in the second part of
/// 'UPDATE t ' || 'SET ...'.
void scan_hints(std::string_view code, int depth, bool may_start, setting_hints& into)
{
    lexer tokens{code};
    token last;
    std::string schema;
    std::string name;
    for (auto each = tokens.next(); each.kind != token_kind::end;
         last = each, each = tokens.next()) {
        if (each.kind == token_kind::string && depth < depth_max) {
            const bool continues = last.kind == token_kind::string || is_one_of(last, {"||", ","});
            auto text = value_of_token(each);
            if (name == "format" && last.text == "(") apply_first_argument(text, tokens);
            scan_hints(text, depth + 1, !continues, into);
        } else if (may_start && is_one_of(each, {"set", "reset"})) {
            into.changes_session = true;
            if (is_one_of(each, {"set"})) scan_set(tokens, into);
        } else if (each.text == "(" && is_identifier(last)) {
            into.calls.emplace_back(schema, name);
            into.changes_session |= name == "set_config";
            if (name == "set_config" || name == "current_setting")
                scan_setting_call(tokens, name == "set_config", into);
        }
        if (is_identifier(each)) {
            schema = last.text == "." ? name : "";
            name = value_of_token(each);
            into.reads_server_state |=
                name.starts_with("pg_stat_") ||
                is_one_of(each, {"pg_settings", "pg_locks", "pg_sequences", "pg_replication_slots",
                                 "last_value", "is_called"});
        }
        may_start = is_one_of(each, {";", "begin", "then", "else", "loop"});
    }
}

}  // namespace

bool is_checkable_setting(std::string_view name)
{
    constexpr std::size_t name_bytes_max = 200;
    return name.contains('.') && name.size() <= name_bytes_max &&
           std::ranges::all_of(name,
                               [](char c) { return c == '.' || (is_word_part(c) && !is_high(c)); });
}

setting_hints scan_settings(std::string_view code)
{
    setting_hints hints;
    scan_hints(code, 0, true, hints);
    return hints;
}

bool sets_custom_setting(std::string_view code)
{
    return sets_custom(code, 0);
}

}  // namespace pgtorii::routing
