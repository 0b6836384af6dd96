#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <random>
#include <source_location>
#include <span>
#include <vector>

namespace pgtorii::fuzz {

using bytes = std::span<const std::byte>;

inline void require(bool holds, std::source_location where = std::source_location::current())
{
    if (holds) return;
    static_cast<void>(
        std::fprintf(stderr, "%s:%u: this does not hold\n", where.file_name(), where.line()));
    std::abort();
}

/// A copy without spare room, so that the sanitizer notices a read past its end.
inline std::vector<std::byte> copy_of(bytes some)
{
    return {some.begin(), some.end()};
}

/// The stream in pieces of random sizes, which depend on `seed` alone.
inline std::vector<bytes> pieces_of(bytes all, std::uint8_t seed)
{
    std::minstd_rand random{seed + 1U};
    // The pieces grow with the stream, so that there are only a few hundred.
    const std::size_t size_max = std::max<std::size_t>(1 + seed % 64, all.size() / 128);
    std::vector<bytes> pieces;
    while (!all.empty()) {
        pieces.push_back(all.first(std::min(all.size(), 1 + random() % size_max)));
        all = all.subspan(pieces.back().size());
    }
    return pieces;
}

}  // namespace pgtorii::fuzz
