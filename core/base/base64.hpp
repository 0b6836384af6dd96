#pragma once
// Base64 with padding. Source: RFC 4648, section 4.

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii {

inline constexpr std::string_view base64_digits =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

inline std::string to_base64(std::span<const unsigned char> bytes)
{
    std::string text((bytes.size() + 2) / 3 * 4, '=');
    for (std::size_t in = 0, out = 0; in < bytes.size(); in += 3, out += 4) {
        const auto count = std::min<std::size_t>(3, bytes.size() - in);
        unsigned group = 0;
        for (std::size_t i = 0; i < count; ++i) group |= unsigned{bytes[in + i]} << (16 - 8 * i);
        for (std::size_t i = 0; i <= count; ++i)
            text[out + i] = base64_digits[(group >> (18 - 6 * i)) & 0x3f];
    }
    return text;
}

/// Accepts what OpenSSL's EVP_DecodeBlock accepts: also white space at the ends, "=" anywhere, and
/// unused bits that are set. Returns nullopt for other text, and for empty text.
inline std::optional<std::vector<unsigned char>> from_lenient_base64(std::string_view text)
{
    if (text.empty() || text.size() % 4 != 0) return std::nullopt;
    const std::size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
    text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
    text = text.substr(0, text.find_last_not_of(" \t\r\n-") + 1);
    if (text.empty() || text.size() % 4 != 0) return std::nullopt;
    std::vector<unsigned char> bytes(text.size() / 4 * 3);
    std::size_t group = 0;
    for (std::size_t in = 0, out = 0; in < text.size(); ++in) {
        const auto digit = text[in] == '=' ? 0 : base64_digits.find(text[in]);
        if (digit == std::string_view::npos) return std::nullopt;
        group = (group << 6 | digit) & 0xfff;
        if (in % 4 != 0) bytes[out++] = static_cast<unsigned char>(group >> (6 - 2 * (in % 4)));
    }
    bytes.resize(bytes.size() - padding);
    return bytes;
}

/// Accepts only what to_base64 writes. Returns nullopt for other text, and for empty text.
inline std::optional<std::vector<unsigned char>> from_base64(std::string_view text)
{
    auto bytes = from_lenient_base64(text);
    if (bytes && to_base64(*bytes) != text) return std::nullopt;
    return bytes;
}

}  // namespace pgtorii
