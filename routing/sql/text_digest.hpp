#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace pgtorii::routing {

using text_digest = std::array<std::uint64_t, 2>;

/// Returns 128 bits that stand for `text`. A client that does not know `secret` cannot find two
/// texts with the same digest. Source: Aumasson and Bernstein, "SipHash: a fast short-input PRF";
/// this is SipHash-1-3 with its long output.
text_digest digest_of(std::string_view text, const std::array<std::uint64_t, 2>& secret);

}  // namespace pgtorii::routing
