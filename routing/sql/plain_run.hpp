#pragma once

// Part of statement_key: skips the bytes of a text that a key merely copies.

#include "routing/sql/lexer.hpp"

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace pgtorii::routing {

struct plain_run {
    std::size_t end = 0;
    bool ends_in_name = false;  ///< It has an odd number of double quotes.
};

using byte_block = unsigned char __attribute__((vector_size(16)));

/// Tests each byte for what may begin a constant, a comment or a list, or end a statement. `InList`
/// adds what may end an item. `before` has the preceding bytes.
template <bool InList>
auto ends_plain_run(byte_block now, byte_block before)
{
    const auto is_among = [](byte_block bytes, unsigned char first, unsigned char count) {
        return bytes - first < count;
    };
    const auto follows_word = is_among(before | 0x20, 'a', 26) | is_among(before, '0', 10) |
                              (before == '_') | (before == '$') | (before >= 0x80);
    const auto found = (is_among(now, '0', 10) & (follows_word == 0)) | (now == '\'') |
                       (now == '$') | (now == '-') | (now == '/') | (now == ';') | (now == '(') |
                       (now == '[');
    if constexpr (InList)
        return found | (now == ',') | (now == ')') | (now == ']');
    else
        return found;
}

/// Finds the first such byte from `at` on, or else the end of the text.
template <bool InList>
plain_run skip_plain_run(std::string_view sql, std::size_t at)
{
    using halves = std::array<std::uint64_t, 2>;
    const auto load = [&sql](std::size_t from) {
        byte_block bytes;
        std::memcpy(&bytes, sql.data() + from, sizeof bytes);
        return bytes;
    };
    const auto in_text_order = [](std::uint64_t half) {
        return std::endian::native == std::endian::big ? std::byteswap(half) : half;
    };
    std::uint64_t quotes = 0;  // The low bits of its bytes count them, modulo 2.
    const auto run_to = [&quotes](std::size_t end) {
        constexpr std::uint64_t ones = 0x0101'0101'0101'0101;
        return plain_run{end, ((quotes & ones) * ones >> 56U & 1U) != 0};
    };
    while (at < sql.size()) {
        if (at == 0 || sql.size() - at < sizeof(byte_block)) {
            const auto before = static_cast<unsigned char>(at == 0 ? ' ' : sql[at - 1]);
            const auto now = static_cast<unsigned char>(sql[at]);
            if (ends_plain_run<InList>(byte_block{now}, byte_block{before})[0] != 0) break;
            quotes ^= sql[at++] == '"' ? 1U : 0U;
            continue;
        }
        const auto now = load(at);
        const auto ends = std::bit_cast<halves>(ends_plain_run<InList>(now, load(at - 1)));
        const auto marks = std::bit_cast<halves>(now == '"');
        for (std::size_t half = 0; half < ends.size(); ++half, at += sizeof ends[half]) {
            if (ends[half] == 0) {
                quotes ^= marks[half];
                continue;
            }
            const auto bits = static_cast<unsigned>(std::countr_zero(in_text_order(ends[half])));
            quotes ^= in_text_order(marks[half]) & ((std::uint64_t{1} << bits) - 1);
            return run_to(at + bits / 8);
        }
    }
    return run_to(at);
}

}  // namespace pgtorii::routing
