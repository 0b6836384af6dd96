#include "ha/vip/address_announcement.hpp"

#include <cstddef>
#include <initializer_list>
#include <span>

namespace pgtorii::ha {
namespace {

constexpr mac_address broadcast_mac{0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
constexpr mac_address all_ipv6_nodes{0x33, 0x33, 0, 0, 0, 1};
constexpr std::array<std::uint8_t, 16> all_nodes_address{0xff, 0x02, 0, 0, 0, 0, 0, 0,
                                                         0,    0,    0, 0, 0, 0, 0, 1};

octets joined(std::initializer_list<std::span<const std::uint8_t>> parts)
{
    octets whole;
    for (const auto part : parts) whole.insert(whole.end(), part.begin(), part.end());
    return whole;
}

octets arp_frame(const config::ip_address& address, const mac_address& owner,
                 std::uint8_t operation, const mac_address& target)
{
    const octets head{0x08, 0x06,  // ARP
                      0,    1,     // hardware type: Ethernet
                      0x08, 0x00,  // protocol type: IPv4
                      6,    4,     // address lengths
                      0,    operation};
    return joined({broadcast_mac, owner, head, owner, address.bytes(), target, address.bytes()});
}

/// Returns the Internet checksum: the ones' complement of the sum of all 16-bit words.
std::uint16_t checksum_of(const octets& text)
{
    std::uint32_t sum = 0;
    for (std::size_t i = 0; i < text.size(); i += 2) {
        const std::uint32_t low = i + 1 < text.size() ? text[i + 1] : 0;
        sum += (static_cast<std::uint32_t>(text[i]) << 8) | low;
    }
    while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
    return static_cast<std::uint16_t>(~sum);
}

octets neighbor_advertisement(const config::ip_address& address, const mac_address& owner)
{
    constexpr std::uint8_t icmpv6 = 58;
    constexpr std::uint8_t length = 32;
    const octets head{136,  0, 0, 0,   // neighbor advertisement; the checksum is set below
                      0x20, 0, 0, 0};  // the Override flag
    const octets option{2, 1};         // the target's link-layer address, in 8 bytes
    auto message = joined({head, address.bytes(), option, owner});
    const octets pseudo_header_end{0, 0, 0, length, 0, 0, 0, icmpv6};
    const auto sum =
        checksum_of(joined({address.bytes(), all_nodes_address, pseudo_header_end, message}));
    message[2] = static_cast<std::uint8_t>(sum >> 8);
    message[3] = static_cast<std::uint8_t>(sum);
    const octets ip{0x86, 0xdd,                  // IPv6
                    0x60, 0,      0,      0,     // version, class and flow
                    0,    length, icmpv6, 255};  // hop limit 255 proves that it was not routed
    return joined({all_ipv6_nodes, owner, ip, address.bytes(), all_nodes_address, message});
}

}  // namespace

std::vector<octets> announcement_of(const config::ip_address& address, const mac_address& owner)
{
    if (!address.is_ipv4()) return {neighbor_advertisement(address, owner)};
    constexpr std::uint8_t request = 1;
    constexpr std::uint8_t reply = 2;
    // Linux treats a reply as gratuitous only if it is addressed to its own sender.
    return {arp_frame(address, owner, request, {}), arp_frame(address, owner, reply, owner)};
}

}  // namespace pgtorii::ha
