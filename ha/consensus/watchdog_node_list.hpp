#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// A voting watchdog node: a pgtorii process or a witness.
struct member {
    int id = 0;            ///< The N of hostnameN.
    std::string endpoint;  ///< Its host and ports, without spaces.
    friend bool operator==(const member&, const member&) = default;
};

/// All watchdog nodes, by ascending ID.
using watchdog_node_list = std::vector<member>;

inline constexpr std::size_t watchdog_node_count_max = 128;
inline constexpr std::size_t endpoint_bytes_max = 300;

/// Returns a hash of the list that is never zero, and is the same on every machine.
inline std::uint64_t fingerprint_of(const watchdog_node_list& members)
{
    std::uint64_t sum = 0xcbf29ce484222325;  // FNV-1a
    const auto add = [&sum](unsigned char byte) { sum = (sum ^ byte) * 0x100000001b3; };
    for (const auto& each : members) {
        add(static_cast<unsigned char>(each.id));
        for (const char letter : each.endpoint) add(static_cast<unsigned char>(letter));
        add(0);
    }
    return sum == 0 ? 1 : sum;
}

}  // namespace pgtorii::ha
