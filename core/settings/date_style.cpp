#include "core/settings/date_style.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <initializer_list>
#include <vector>

namespace pgtorii::core {

namespace {

/// The parts that a SET names. The others are empty.
struct date_style {
    std::string output;
    std::string order;
    bool names_default = false;  // the other parts are reset, not kept
};

/// Returns the words of a statement and of its quoted texts, in lower case.
std::vector<std::string> split_date_style(std::string_view set)
{
    constexpr std::string_view separators = " \t\n\r\f\v,;='\"$";
    std::vector<std::string> words;
    routing::lexer tokens{set};
    for (auto token = tokens.next(); token.kind != routing::token_kind::end;
         token = tokens.next()) {
        for (auto at = token.text.find_first_not_of(separators); at != std::string_view::npos;) {
            const auto end = token.text.find_first_of(separators, at);
            words.push_back(lower_case(token.text.substr(at, end - at)));
            at = token.text.find_first_not_of(separators, end);
        }
    }
    return words;
}

/// Follows check_datestyle() of PostgreSQL, for a statement that a server has accepted.
std::optional<date_style> read_date_style(std::string_view set)
{
    date_style style;
    bool implies_dmy = false;
    for (const auto& word : split_date_style(set)) {
        const auto is_any_of = [&word](std::initializer_list<std::string_view> names) {
            return std::ranges::find(names, word) != names.end();
        };
        if (word.find('\\') != std::string::npos) return std::nullopt;
        if (is_any_of({"iso", "sql", "german"}) || word.starts_with("postgres")) {
            style.output = word.starts_with("postgres") ? "postgres" : word;
            implies_dmy = word == "german";
        } else if (word == "dmy" || word.starts_with("euro")) {
            style.order = "dmy";
        } else if (is_any_of({"mdy", "us"}) || word.starts_with("noneuro")) {
            style.order = "mdy";
        } else if (word == "ymd") {
            style.order = word;
        } else if (word == "default") {
            style.names_default = true;
            implies_dmy = false;
        } else if (!is_any_of({"set", "session", "local", "datestyle", "to"})) {
            return std::nullopt;
        }
    }
    if (implies_dmy && style.order.empty()) style.order = "dmy";
    return style;
}

}  // namespace

std::optional<std::string> complete_date_style(std::string_view set, std::string_view previous,
                                               bool is_local)
{
    auto style = read_date_style(set);
    if (!style) return std::nullopt;
    if (style->names_default) return std::string{set};
    const auto kept = read_date_style(previous);
    if (!kept) return std::nullopt;
    if (style->output.empty()) style->output = kept->output;
    if (style->order.empty()) style->order = kept->order;
    // "default" fills in the parts that no word before it has named.
    auto value = style->output.empty() ? style->order : style->output;
    if (!value.empty()) value += ", ";
    value += style->output.empty() || style->order.empty() ? "default" : style->order;
    return std::string{is_local ? "SET LOCAL" : "SET"} + " DateStyle TO '" + value + "'";
}

}  // namespace pgtorii::core
