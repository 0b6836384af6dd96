#pragma once

#include "config/auth/ip_address.hpp"
#include "core/base/result.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

/// Addresses of network interfaces in the form in which the kernel takes and tells them: messages
/// of rtnetlink. Nothing here sends anything. Source: rtnetlink(7), <linux/if_addr.h>.
namespace pgtorii::ha {

using octets = std::vector<std::uint8_t>;

/// The place of an address on this host.
struct interface_place {
    std::string device;          ///< "eth0".
    int prefix_bits = 0;         ///< Of the network: 24 in "/24".
    std::string label{};         ///< "eth0:0", for old programs. IPv4 only; empty: none.
    bool has_broadcast = false;  ///< The network's highest address is its broadcast address.

    bool operator==(const interface_place&) const = default;
};

/// An address as an interface has it.
struct held_address {
    config::ip_address address;
    unsigned device_index = 0;
    int prefix_bits = 0;
    std::string label{};  ///< IPv4: the device's name if it was given none.
    /// After this time the kernel removes it; nullopt: never.
    std::optional<std::chrono::seconds> lifetime{};
    /// IPv6: the kernel has seen another host with it, or is still looking. It answers nothing.
    bool is_unusable = false;
};

/// Adds the address, or gives a new lifetime to the one that is there. `lifetime`: at least 1 s.
octets request_to_set(const config::ip_address& address, const interface_place& place,
                      unsigned device_index, std::chrono::seconds lifetime, std::uint32_t sequence);
/// Removes the address.
octets request_to_remove(const config::ip_address& address, const interface_place& place,
                         unsigned device_index, std::uint32_t sequence);
/// Asks for all addresses of all interfaces.
octets request_to_list(std::uint32_t sequence);

/// The content of one datagram from the kernel.
struct kernel_answer {
    bool is_over = false;  ///< Nothing follows.
    error_code failure{};  ///< Why the request was not carried out.
    std::vector<held_address> addresses{};
};

/// Reads the answer to the request of that number; messages for others are passed over. A damaged
/// datagram is over, with errc::bad_message as its failure.
kernel_answer read_answer(std::span<const std::uint8_t> datagram, std::uint32_t sequence);

}  // namespace pgtorii::ha
