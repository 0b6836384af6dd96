#include "routing/sql/custom_settings.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>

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

/// What comes behind set_config.
bool gives_custom(lexer& tokens)
{
    if (tokens.next().text != "(") return false;
    const auto name = tokens.next();
    return name.kind != token_kind::string || name.text.find('.') != std::string_view::npos;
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

}  // namespace

bool sets_custom_setting(std::string_view code)
{
    return sets_custom(code, 0);
}

}  // namespace pgtorii::routing
