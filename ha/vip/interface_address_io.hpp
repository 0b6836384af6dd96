#pragma once

#include "config/auth/ip_address.hpp"
#include "core/base/result.hpp"
#include "ha/vip/interface_address.hpp"

#include <chrono>
#include <vector>

/// Addresses of this host's interfaces, by sockets to the kernel: each call is answered at once.
/// Changes need CAP_NET_ADMIN, announcements CAP_NET_RAW: without it they fail with
/// operation_not_permitted.
namespace pgtorii::ha {

/// Adds the address for a time, or renews it.
[[nodiscard]] error_code set_address(const config::ip_address& address,
                                     const interface_place& place, std::chrono::seconds lifetime);
/// Removes the address. One that isn't there is no error.
[[nodiscard]] error_code remove_address(const config::ip_address& address,
                                        const interface_place& place);
/// All addresses of all interfaces. Any user may ask.
[[nodiscard]] result<std::vector<held_address>> list_addresses();
/// Tells the neighbours on this interface that this host has the address.
[[nodiscard]] error_code announce_address(const config::ip_address& address,
                                          const std::string& device);

}  // namespace pgtorii::ha
