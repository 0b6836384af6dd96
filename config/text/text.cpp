#include "config/text/text.hpp"

#include "config/text/odd_character.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {

namespace {

/// The character of UTF-8 at the head of `text`, which is not empty, or a byte that is none.
std::string_view first_character(std::string_view text)
{
    return text.substr(0, std::max<std::size_t>(utf8_length(text), 1));
}

bool is_control(std::string_view character)
{
    constexpr std::string_view c1_begin = "\xc2\x80";  // U+0080 to U+009F
    constexpr std::string_view c1_end = "\xc2\xa0";
    const auto byte = static_cast<unsigned char>(character[0]);
    return byte < 0x20 || byte == 0x7f || (character >= c1_begin && character < c1_end);
}

}  // namespace

std::string_view trimmed(std::string_view text)
{
    constexpr std::string_view blanks = " \t\r\n\v\f";
    const auto first = text.find_first_not_of(blanks);
    if (first == std::string_view::npos) return {};
    return text.substr(first, text.find_last_not_of(blanks) - first + 1);
}

std::vector<std::string_view> split_list(std::string_view text, char separator)
{
    std::vector<std::string_view> items;
    std::size_t begin = 0;
    while (begin < text.size()) {
        const auto end = std::min(text.find(separator, begin), text.size());
        const auto item = trimmed(text.substr(begin, end - begin));
        if (!item.empty()) items.push_back(item);
        begin = end + 1;
    }
    return items;
}

std::string printable(std::string_view text)
{
    std::string shown;
    while (!text.empty()) {
        const auto character = first_character(text);
        if (utf8_length(character) == 0 || is_control(character)) {
            for (const char c : character)
                shown += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
        } else {
            shown += character;
        }
        text.remove_prefix(character.size());
    }
    return shown;
}

std::string json_quoted(std::string_view text)
{
    std::string quoted = "\"";
    while (!text.empty()) {
        const auto character = first_character(text);
        if (utf8_length(character) == 0) {
            quoted += "\\ufffd";
        } else if (character == "\"" || character == "\\") {
            quoted += '\\';
            quoted += character;
        } else if (is_control(character)) {
            // The second byte of U+0080 to U+009F is the number itself.
            quoted += fmt::format("\\u{:04x}", static_cast<unsigned char>(character.back()));
        } else if (character == "\u2028" || character == "\u2029") {
            quoted += character == "\u2028" ? "\\u2028" : "\\u2029";
        } else {
            quoted += character;
        }
        text.remove_prefix(character.size());
    }
    return quoted + '"';
}

std::string in_quotes(std::string_view text)
{
    constexpr std::size_t length_max = 80;
    auto length = std::min(text.size(), length_max);
    // A character of UTF-8 stays whole.
    while (length < text.size() && length > 0 &&
           (static_cast<unsigned char>(text[length]) & 0xc0) == 0x80)
        --length;
    return fmt::format("\"{}{}\"", printable(text.substr(0, length)),
                       length < text.size() ? "..." : "");
}

std::string_view without_digits(std::string_view text)
{
    return text.substr(0, text.find_last_not_of("0123456789") + 1);
}

}  // namespace pgtorii::config
