#pragma once

#include "config/auth/ip_address.hpp"
#include "core/base/result.hpp"
#include "ha/vip/interface_address.hpp"

#include <chrono>
#include <vector>

/// Manages the addresses of this host's interfaces. No call blocks. Changes need CAP_NET_ADMIN and
/// announcements need CAP_NET_RAW; otherwise they fail with operation_not_permitted.
namespace pgtorii::ha {

/// Adds the address for a time, or renews it.
[[nodiscard]] error_code set_address(const config::ip_address& address,
                                     const interface_binding& binding,
                                     std::chrono::seconds lifetime);
/// Removes the address. A missing address is not an error.
[[nodiscard]] error_code remove_address(const config::ip_address& address,
                                        const interface_binding& binding);
/// Returns the addresses of all interfaces. This needs no privileges.
[[nodiscard]] result<std::vector<assigned_address>> list_addresses();
/// Returns the name of the interface if it is down or has no carrier, and otherwise an empty
/// string.
std::string device_without_carrier(unsigned device_index);
/// Sends a gratuitous ARP or a neighbor advertisement for the address on this interface.
[[nodiscard]] error_code announce_address(const config::ip_address& address,
                                          const std::string& device);

}  // namespace pgtorii::ha
