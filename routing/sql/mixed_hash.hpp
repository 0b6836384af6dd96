#pragma once

#include <cstdint>

namespace pgtorii::routing {

/// Combines two hashes. The result depends on their order.
inline std::uint64_t mixed_hash(std::uint64_t first, std::uint64_t more)
{
    return (first ^ (more + 0x9e37'79b9'7f4a'7c15U + (first << 6U) + (first >> 2U))) *
           0xff51'afd7'ed55'8ccdU;
}

}  // namespace pgtorii::routing
