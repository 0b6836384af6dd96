#pragma once

#include "config/auth/ip_address.hpp"
#include "ha/vip/interface_address.hpp"

#include <array>
#include <cstdint>
#include <vector>

namespace pgtorii::ha {

using mac_address = std::array<std::uint8_t, 6>;

/// Ethernet frames after which the neighbours send what is for `address` to `owner`. Of IPv4: a
/// gratuitous ARP in both of its forms, as some devices heed only one. Of IPv6: an unsolicited
/// neighbour advertisement. Source: RFC 826, RFC 5227 section 3, RFC 4861 section 7.2.6.
std::vector<octets> announcement_of(const config::ip_address& address, const mac_address& owner);

}  // namespace pgtorii::ha
