#include "routing/sql/transaction_time.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <string>
#include <utility>

namespace pgtorii::routing {

namespace {

bool is_letter_at(std::string_view text, std::size_t at)
{
    return at < text.size() && lower_case(text[at]) >= 'a' && lower_case(text[at]) <= 'z';
}

/// Returns true if the byte before `at` is a letter of the same word for certain. A letter may
/// instead end an escape sequence (E'\tnow') or the length of a parameter.
bool continues_word(std::string_view text, std::size_t at)
{
    if (at == 0 || !is_letter_at(text, at - 1)) return false;
    const auto escape_bytes = std::min(at, std::string_view{"\\U0000000a"}.size());
    if (text.substr(at - escape_bytes, escape_bytes).find('\\') != std::string_view::npos)
        return false;
    constexpr std::size_t length_bytes = 4;
    if (at < length_bytes) return true;
    std::size_t length = 0;
    for (const char each : text.substr(at - length_bytes, length_bytes))
        length = length << 8U | static_cast<unsigned char>(each);
    return length > text.size() - at;
}

/// Returns true if `word` begins at `at` and no letter follows it. The input functions of arrays,
/// ranges and rows remove backslashes and double quotes from within it.
bool has_word_at(std::string_view text, std::size_t at, std::string_view word)
{
    for (const char letter : word) {
        while (at < text.size() && (text[at] == '\\' || text[at] == '"')) ++at;
        if (at == text.size() || lower_case(text[at]) != letter) return false;
        ++at;
    }
    return !is_letter_at(text, at);
}

/// Returns false if each string constant in `sql` has the value that it shows: it has no escapes,
/// and does not continue on another line.
bool may_hide_value(std::string_view sql)
{
    if (sql.contains('\\')) return true;
    for (auto quote = sql.find('\''); quote != std::string_view::npos;
         quote = sql.find('\'', quote + 1)) {
        auto next = quote + 1;
        while (next < sql.size() && is_blank(sql[next])) ++next;
        const auto rest = sql.substr(next);
        if ((quote > 0 && sql[quote - 1] == '&') || rest.starts_with("--") ||
            (next > quote + 1 && rest.starts_with('\'')))
            return true;
    }
    return false;
}

/// Removes a number of at most `digit_count` digits from the start of `text`, and returns it.
std::uint32_t take_digits(std::string_view& text, std::size_t digit_count, int base)
{
    const auto digits = text.substr(0, digit_count);
    std::uint32_t number = 0;
    const auto* const end =
        std::from_chars(digits.data(), digits.data() + digits.size(), number, base).ptr;
    text.remove_prefix(static_cast<std::size_t>(end - digits.data()));
    return number;
}

/// Removes what follows a backslash from the start of `text`, which is not empty. Returns the code
/// of the character; control characters need not be exact. Source: PostgreSQL, sql-syntax-lexical.
std::uint32_t take_escape(std::string_view& text, bool is_unicode)
{
    const char first = text.front();
    if (is_unicode && first != '+' && first != '\\') return take_digits(text, 4, 16);
    if (first >= '0' && first <= '7') return take_digits(text, 3, 8) & 0xffU;
    text.remove_prefix(1);
    if (is_unicode && first == '+') return take_digits(text, 6, 16);
    if (first == 'x') return take_digits(text, 2, 16);
    if (first == 'u' || first == 'U') return take_digits(text, first == 'u' ? 4 : 8, 16);
    return std::string_view{"bfnrtv"}.contains(first) ? ' ' : static_cast<unsigned char>(first);
}

/// Replaces the escapes of an E or U& string. Non-ASCII characters become question marks.
std::string unescaped(std::string_view text, bool is_unicode)
{
    std::string value;
    while (!text.empty()) {
        const char each = text.front();
        text.remove_prefix(1);
        const std::uint32_t code = each == '\\' && !text.empty() ? take_escape(text, is_unicode)
                                                                 : static_cast<unsigned char>(each);
        value.push_back(code < 0x80 ? static_cast<char>(code) : '?');
    }
    return value;
}

/// Searches the values of the quoted strings in `sql`.
bool has_relative_time_in_values(std::string_view sql)
{
    const auto is_quoted = [](const token& each) {
        return each.kind == token_kind::string && each.text.starts_with('\'');
    };
    lexer tokens{sql};
    token previous{.text = sql.substr(0, 0)};
    for (auto each = tokens.next(); each.kind != token_kind::end;) {
        if (!is_quoted(each)) {
            if (equals_ignoring_case(each.text, "uescape")) return true;
            previous = std::exchange(each, tokens.next());
            continue;
        }
        // The lexer leaves a prefix between the tokens.
        const std::string_view gap{previous.text.end(), each.text.begin()};
        const bool is_unicode = gap.ends_with('&');
        const bool has_escapes = is_unicode || gap.ends_with('E') || gap.ends_with('e');
        std::string written;
        std::string value;
        for (; is_quoted(each); previous = std::exchange(each, tokens.next())) {
            const auto part = each.text.substr(1, each.text.size() - 2);
            written += part;
            // An escape can span two parts of a U& string, but not of an E string.
            if (!is_unicode) value += unescaped(part, false);
        }
        // A plain string has escapes if standard_conforming_strings is off.
        if (may_have_relative_time(is_unicode ? unescaped(written, true) : value) ||
            (!has_escapes && may_have_relative_time(written)))
            return true;
    }
    return false;
}

}  // namespace

bool is_transaction_time_function(std::string_view name)
{
    return name == "now" || name == "transaction_timestamp" || name == "age";
}

bool may_have_relative_time(std::string_view text)
{
    constexpr std::array<std::string_view, 4> words{"now", "today", "tomorrow", "yesterday"};
    for (std::size_t at = 0; at < text.size(); ++at) {
        const char first = lower_case(text[at]);
        if (first != 'n' && first != 't' && first != 'y') continue;
        const bool is_time_word = std::ranges::any_of(
            words, [text, at](std::string_view word) { return has_word_at(text, at, word); });
        if (is_time_word && !continues_word(text, at)) return true;
    }
    return false;
}

bool may_have_time_literal(std::string_view sql)
{
    constexpr auto none = std::string_view::npos;
    auto dollar = sql.find('$');
    while (dollar != none && dollar + 1 < sql.size() && is_digit(sql[dollar + 1]))
        dollar = sql.find('$', dollar + 1);  // a parameter
    const auto start = std::min(dollar, sql.find('\''));
    if (start == none) return false;
    return may_have_relative_time(sql.substr(start)) ||
           (may_hide_value(sql) && has_relative_time_in_values(sql));
}

}  // namespace pgtorii::routing
