#include "routing/sql/dollar_tags.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

bool contains_non_ascii_tag(std::string_view text)
{
    for (auto at = text.find('$'); at != std::string_view::npos; at = text.find('$', at)) {
        bool has_high = false;
        for (++at; at < text.size() && text[at] != '$' && is_word_part(text[at]); ++at)
            has_high |= is_high(text[at]);
        if (has_high && text.substr(at).starts_with('$')) return true;
    }
    return false;
}

}  // namespace

bool has_ambiguous_dollar_tag(std::string_view sql)
{
    if (!contains_non_ascii_tag(sql)) return false;
    lexer tokens{sql};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (each.kind != token_kind::string || !each.text.starts_with('$')) continue;
        const auto tag = each.text.substr(0, each.text.find('$', 1) + 1);
        // Another tag may share its last dollar sign with the closing one.
        const auto inner = each.text.substr(tag.size(), each.text.size() - 2 * tag.size() + 1);
        if (std::ranges::any_of(tag, is_high) && contains_non_ascii_tag(inner)) return true;
    }
    return false;
}

}  // namespace pgtorii::routing
