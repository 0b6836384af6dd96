#pragma once

#include "config/auth/ip_address.hpp"
#include "ha/vip/interface_address.hpp"

#include <array>
#include <cstdint>
#include <vector>

namespace pgtorii::ha {

using mac_address = std::array<std::uint8_t, 6>;

/// Returns Ethernet frames that map `address` to `owner` in the caches of other hosts. For IPv4
/// these are both forms of gratuitous ARP, because some devices accept only one. For IPv6 it is an
/// unsolicited neighbor advertisement. Source: RFC 826, RFC 5227 section 3, RFC 4861 section 7.2.6.
std::vector<octets> announcement_of(const config::ip_address& address, const mac_address& owner);

}  // namespace pgtorii::ha
