#include "routing/sql/normalize.hpp"

#include "config/text/odd_character.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>

namespace pgtorii::routing {

namespace {

bool is_word(const token& found, std::string_view word)
{
    return found.kind == token_kind::word && equals_ignoring_case(found.text, word);
}

std::uint64_t highest_parameter(std::string_view sql)
{
    std::uint32_t highest = 0;
    if (!sql.contains('$')) return highest;
    lexer tokens{sql};
    for (auto next = tokens.next(); next.kind != token_kind::end; next = tokens.next()) {
        if (next.kind != token_kind::parameter) continue;
        std::uint32_t number = 0;
        std::from_chars(next.text.data() + 1, next.text.data() + next.text.size(), number);
        highest = std::max(highest, number);
    }
    return highest;
}

/// Distinguishes literals from other tokens by the tokens before them.
class literal_finder {
public:
    bool is_literal(const token& next)
    {
        const bool found = test(next);
        const bool is_ordinal = next.kind == token_kind::number && !found;
        is_in_ordinals_ =
            (is_word(next, "by") && (is_word(last_, "order") || is_word(last_, "group"))) ||
            (is_in_ordinals_ &&
             (is_ordinal || next.text == "," || is_word(next, "asc") || is_word(next, "desc")));
        follows_is_ = is_word(next, "is") || (follows_is_ && is_word(next, "not"));
        if (last_.kind == token_kind::end)
            may_set_ = is_word(next, "set") || is_word(next, "alter");
        is_set_ |= may_set_ && is_word(next, "set");
        is_in_set_value_ |= is_set_ && (is_word(next, "to") || next.text == "=");
        last_ = next;
        return found;
    }

private:
    bool test(const token& next) const
    {
        switch (next.kind) {
        case token_kind::string:
        case token_kind::open_quote: return true;
        case token_kind::number: return !is_in_ordinals_ || next.text.size() > 2;
        case token_kind::quoted_word: return is_in_set_value_;
        case token_kind::word:
            if (is_in_set_value_) return !is_word(next, "default");
            return !follows_is_ && (is_word(next, "true") || is_word(next, "false"));
        default: return false;
        }
    }

    token last_;
    bool may_set_ = false;          // only after SET or ALTER, not in an UPDATE
    bool is_set_ = false;           // the keyword SET has been read
    bool is_in_set_value_ = false;  // SET takes names as values
    bool is_in_ordinals_ = false;   // ORDER BY 1, 2
    bool follows_is_ = false;       // IS [NOT] TRUE has no literal
};

/// Returns true if `next` is a further part of a literal: 'a' 'b', 0x1F or 1_000.5.
bool continues_literal(token_kind literal, const token& next, bool is_adjacent)
{
    if (literal == token_kind::string) return next.kind == token_kind::string;
    return literal == token_kind::number && is_adjacent &&
           (next.kind == token_kind::word || next.kind == token_kind::number);
}

void truncate_to_valid_utf8(std::string& text)
{
    if (text.size() > normalized_bytes_max) {
        auto size = normalized_bytes_max;
        while (size > 0 && (static_cast<unsigned char>(text[size]) & 0xC0U) == 0x80) --size;
        text.resize(size);
        text += "...";
    }
    if (!config::is_utf8(text)) std::ranges::replace_if(text, is_high, '?');
    text.shrink_to_fit();
}

}  // namespace

std::string normalize(std::string_view sql)
{
    std::string text;
    auto parameter = highest_parameter(sql);
    literal_finder literals;
    auto literal = token_kind::end;  // the kind of the literal that was replaced last, if any
    const char* end = sql.data();
    lexer tokens{sql};
    for (auto next = tokens.next();
         next.kind != token_kind::end && text.size() <= normalized_bytes_max;
         next = tokens.next()) {
        // The prefix of a string or name, as in E'', is not a part of its token.
        const bool is_adjacent = next.text.data() == end || is_word_start(*end);
        end = next.text.data() + next.text.size();
        if (continues_literal(literal, next, is_adjacent)) continue;
        if (!is_adjacent && !text.empty()) text += ' ';
        literal = literals.is_literal(next) ? next.kind : token_kind::end;
        if (literal == token_kind::end) {
            text += next.text.substr(0, normalized_bytes_max + 1);
            continue;
        }
        if (!text.empty() && is_word_part(text.back())) text += ' ';
        text += '$' + std::to_string(++parameter);
    }
    while (text.ends_with(';') || text.ends_with(' ')) text.pop_back();
    truncate_to_valid_utf8(text);
    return text;
}

}  // namespace pgtorii::routing
