#pragma once

#include <compare>
#include <cstdint>

namespace pgtorii::core {

/// Names a client's session in this process, also when it has ended: no other gets the same.
struct session_key {
    int worker = -1;
    std::uint64_t session = 0;  ///< Its number there.
    auto operator<=>(const session_key&) const = default;
};

}  // namespace pgtorii::core
