#include "routing/sql/text_shape.hpp"

#include "routing/sql/lexer.hpp"
#include "routing/sql/literal_key.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>

namespace pgtorii::routing {

void text_shape::assign_exact(std::string_view sql)
{
    key_.assign(sql);
    placeholders_.clear();
}

void text_shape::assign(std::string_view key)
{
    assign_exact(key);
    for (std::size_t i = 0; i < key.size(); ++i) {
        if (is_mark(key[i])) placeholders_.push_back(i);
    }
}

bool text_shape::fits(std::string_view sql) const
{
    std::string_view key{key_};
    std::size_t run = 0;  // the offset of the current part of the key
    std::size_t list_tokens = 0;
    for (const auto mark : placeholders_) {
        const auto length = mark - run;
        if (sql.size() <= length || std::memcmp(sql.data(), &key[run], length) != 0) return false;
        sql.remove_prefix(length);
        const auto literal = marked_length(key[mark], sql, list_tokens);
        if (literal == 0) return false;
        sql.remove_prefix(literal);
        run = mark + 1;
    }
    return sql == key.substr(run) && list_tokens <= list_tokens_max;
}

std::size_t shape_bucket(std::string_view sql)
{
    while (!sql.empty() && sql[0] <= '/') {  // no letter: perhaps a blank or a comment
        const auto skipped = is_blank(sql[0]) ? 1 : comment_end(sql, 0);
        if (skipped == 0) break;
        sql.remove_prefix(std::min(skipped, sql.size()));
    }
    constexpr std::size_t prefix_bytes = 32;
    std::array<std::uint64_t, prefix_bytes / sizeof(std::uint64_t)> words{};
    if (sql.size() >= prefix_bytes) {
        std::memcpy(words.data(), sql.data(), prefix_bytes);  // a constant length is inlined
    } else {
        std::memcpy(words.data(), sql.data(), sql.size());
    }
    constexpr std::uint64_t ones = 0x0101'0101'0101'0101;
    constexpr std::uint64_t multiplier = 0x9E37'79B9'7F4A'7C15;  // 2^64 / golden ratio
    std::uint64_t hash = 0;
    for (const auto word : words) {
        // End the hash where a comment or string may begin: at the first of / - ' %, which differ
        // in two bits and become zero bytes here. On a big-endian machine it ends elsewhere, which
        // costs only time.
        const auto bytes = (word | ones * 0x0A) ^ (ones * '/');
        const auto stops = (bytes - ones) & ~bytes & (ones * 0x80);
        if (stops != 0) {
            hash = (hash ^ (word & (stops ^ (stops - 1)))) * multiplier;
            break;
        }
        hash = (hash ^ word) * multiplier;
    }
    return hash >> 56U;
}

}  // namespace pgtorii::routing
