#include "routing/sql/transaction_time.hpp"

#include "core/base/ascii.hpp"

#include <algorithm>
#include <array>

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
        const bool is_time_word = std::ranges::any_of(words, [text, at](std::string_view word) {
            return equals_ignoring_case(text.substr(at, word.size()), word) &&
                   !is_letter_at(text, at + word.size());
        });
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
    return start != none && may_have_relative_time(sql.substr(start));
}

}  // namespace pgtorii::routing
