#include "config/text/odd_character.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::config {
namespace {

enum class ascii_kind : unsigned char { quote, blank, nothing, dash, equals };

struct odd_range {
    char32_t first;
    char32_t last;
    ascii_kind resembles;
    std::string_view name;
};

constexpr std::array odd_ranges{
    odd_range{0x60, 0x60, ascii_kind::quote, "a backtick"},
    odd_range{0x85, 0x85, ascii_kind::blank, "a line separator"},
    odd_range{0xa0, 0xa0, ascii_kind::blank, "a no-break space"},
    odd_range{0xab, 0xab, ascii_kind::quote, "a guillemet"},
    odd_range{0xad, 0xad, ascii_kind::nothing, "a soft hyphen"},
    odd_range{0xb4, 0xb4, ascii_kind::quote, "an acute accent"},
    odd_range{0xbb, 0xbb, ascii_kind::quote, "a guillemet"},
    odd_range{0x2000, 0x200a, ascii_kind::blank, "a typographic space"},
    odd_range{0x200b, 0x200b, ascii_kind::nothing, "an invisible character"},
    odd_range{0x200e, 0x200f, ascii_kind::nothing, "an invisible character"},
    odd_range{0x2010, 0x2015, ascii_kind::dash, "a typographic dash"},
    odd_range{0x2018, 0x201f, ascii_kind::quote, "a curly quote"},
    odd_range{0x2028, 0x2029, ascii_kind::blank, "a line separator"},
    odd_range{0x202a, 0x202e, ascii_kind::nothing, "an invisible character"},
    odd_range{0x202f, 0x202f, ascii_kind::blank, "a no-break space"},
    odd_range{0x2032, 0x2036, ascii_kind::quote, "a prime"},
    odd_range{0x2039, 0x203a, ascii_kind::quote, "a guillemet"},
    odd_range{0x205f, 0x205f, ascii_kind::blank, "a typographic space"},
    odd_range{0x2060, 0x2064, ascii_kind::nothing, "an invisible character"},
    odd_range{0x2212, 0x2212, ascii_kind::dash, "a minus sign"},
    odd_range{0x3000, 0x3000, ascii_kind::blank, "a wide space"},
    odd_range{0xfeff, 0xfeff, ascii_kind::nothing, "a byte order mark"},
    odd_range{0xff02, 0xff02, ascii_kind::quote, "a wide quote"},
    odd_range{0xff07, 0xff07, ascii_kind::quote, "a wide quote"},
    odd_range{0xff0d, 0xff0d, ascii_kind::dash, "a wide dash"},
    odd_range{0xff1d, 0xff1d, ascii_kind::equals, "a wide equals sign"},
};

struct windows_character {
    unsigned char byte;
    char32_t point;
};

// The typographic characters of Windows-1252 whose code point differs from their byte value.
constexpr std::array windows_characters{
    windows_character{0x82, 0x201a}, windows_character{0x84, 0x201e},
    windows_character{0x8b, 0x2039}, windows_character{0x91, 0x2018},
    windows_character{0x92, 0x2019}, windows_character{0x93, 0x201c},
    windows_character{0x94, 0x201d}, windows_character{0x96, 0x2013},
    windows_character{0x97, 0x2014}, windows_character{0x9b, 0x203a},
};

char32_t windows_code_point(unsigned char byte)
{
    constexpr unsigned char first_latin1_byte = 0xa0;  // from here on, the same as ISO 8859-1
    const auto* const found = std::ranges::find(windows_characters, byte, &windows_character::byte);
    if (found != windows_characters.end()) return found->point;
    return byte >= first_latin1_byte ? byte : U'\0';
}

char32_t utf8_code_point(std::string_view character)
{
    constexpr std::array<unsigned char, 5> head_masks{0, 0x7f, 0x1f, 0x0f, 0x07};
    auto point = static_cast<char32_t>(static_cast<unsigned char>(character[0]) &
                                       head_masks[character.size()]);
    for (const char c : character.substr(1))
        point = (point << 6) | (static_cast<unsigned char>(c) & 0x3fU);
    return point;
}

std::string utf8_text(char32_t point)
{
    std::string output;
    const auto add = [&](char32_t bits) { output += static_cast<char>(bits); };
    if (point < 0x80) {
        add(point);
    } else if (point < 0x800) {
        add(0xc0 | point >> 6);
        add(0x80 | (point & 0x3f));
    } else {
        add(0xe0 | point >> 12);
        add(0x80 | (point >> 6 & 0x3f));
        add(0x80 | (point & 0x3f));
    }
    return output;
}

/// Describes the character for a message, and shows it if it is visible.
std::string name_of(const odd_range& range, char32_t point)
{
    const bool is_visible =
        range.resembles != ascii_kind::blank && range.resembles != ascii_kind::nothing;
    return fmt::format("{}{} (U+{:04X})", range.name, is_visible ? " " + utf8_text(point) : "",
                       static_cast<unsigned>(point));
}

std::string_view plain_of(ascii_kind resembles)
{
    switch (resembles) {
    case ascii_kind::quote: return "'";
    case ascii_kind::blank: return " ";
    case ascii_kind::nothing: return "";
    case ascii_kind::dash: return "-";
    case ascii_kind::equals: return "=";
    }
    return "";
}

}  // namespace

std::size_t utf8_length(std::string_view text)
{
    if (text.empty()) return 0;
    const auto byte = [&](std::size_t i) { return static_cast<unsigned char>(text[i]); };
    const unsigned char head = byte(0);
    const std::size_t length = head < 0x80                   ? 1
                               : head >= 0xc2 && head < 0xe0 ? 2
                               : head >= 0xe0 && head < 0xf0 ? 3
                               : head >= 0xf0 && head < 0xf5 ? 4
                                                             : 0;
    if (length == 0 || length > text.size()) return 0;
    for (std::size_t i = 1; i < length; ++i) {
        if ((byte(i) & 0xc0) != 0x80) return 0;
    }
    const bool is_overlong = (head == 0xe0 && byte(1) < 0xa0) || (head == 0xf0 && byte(1) < 0x90);
    const bool is_invalid_code_point =
        (head == 0xed && byte(1) >= 0xa0) || (head == 0xf4 && byte(1) >= 0x90);
    return is_overlong || is_invalid_code_point ? 0 : length;
}

bool is_utf8(std::string_view text)
{
    while (!text.empty()) {
        const auto length = utf8_length(text);
        if (length == 0) return false;
        text.remove_prefix(length);
    }
    return true;
}

std::optional<odd_character> find_odd_character(std::string_view text)
{
    for (std::size_t at = 0; at < text.size();) {
        const auto length = utf8_length(text.substr(at));
        const auto point = length > 0 ? utf8_code_point(text.substr(at, length))
                                      : windows_code_point(static_cast<unsigned char>(text[at]));
        const auto* const found = std::ranges::find_if(odd_ranges, [&](const odd_range& each) {
            return point >= each.first && point <= each.last;
        });
        if (found != odd_ranges.end())
            return odd_character{.at = at,
                                 .length = std::max<std::size_t>(length, 1),
                                 .name = name_of(*found, point),
                                 .plain = plain_of(found->resembles),
                                 .is_blank = found->resembles == ascii_kind::blank ||
                                             found->resembles == ascii_kind::nothing};
        at += std::max<std::size_t>(length, 1);
    }
    return std::nullopt;
}

std::string with_plain_characters(std::string_view text)
{
    std::string output;
    while (const auto odd = find_odd_character(text)) {
        output += text.substr(0, odd->at);
        output += odd->plain;
        text.remove_prefix(odd->at + odd->length);
    }
    output += text;
    return output;
}

}  // namespace pgtorii::config
