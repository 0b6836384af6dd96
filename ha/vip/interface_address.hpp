#pragma once

#include "config/auth/ip_address.hpp"
#include "core/base/result.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

/// Builds and parses the rtnetlink messages for interface addresses. No I/O. Source: rtnetlink(7),
/// <linux/if_addr.h>.
namespace pgtorii::ha {

using octets = std::vector<std::uint8_t>;

/// The interface and the options with which an address is added.
struct interface_binding {
    std::string device;          ///< For example "eth0".
    int prefix_bits = 0;         ///< The prefix length, such as 24.
    std::string label{};         ///< "eth0:0", for old programs. IPv4 only; empty: none.
    bool has_broadcast = false;  ///< The network's highest address is its broadcast address.

    bool operator==(const interface_binding&) const = default;
};

/// An address that is assigned to an interface.
struct assigned_address {
    config::ip_address address;
    unsigned device_index = 0;
    int prefix_bits = 0;
    std::string label{};  ///< IPv4: the device's name if it was given none.
    /// After this time the kernel removes it; nullopt: never.
    std::optional<std::chrono::seconds> lifetime{};
    /// IPv6 duplicate address detection has failed or is still running.
    bool is_unusable = false;
};

/// Builds a request that adds the address or renews its lifetime, which must be at least 1 s.
octets request_to_set(const config::ip_address& address, const interface_binding& binding,
                      unsigned device_index, std::chrono::seconds lifetime, std::uint32_t sequence);
/// Builds a request that removes the address.
octets request_to_remove(const config::ip_address& address, const interface_binding& binding,
                         unsigned device_index, std::uint32_t sequence);
/// Builds a request that lists the addresses of all interfaces.
octets request_to_list(std::uint32_t sequence);

/// The content of one datagram from the kernel.
struct netlink_reply {
    bool is_over = false;  ///< This is the last datagram of the reply.
    error_code failure{};  ///< Why the request was not carried out.
    std::vector<assigned_address> addresses{};
};

/// Parses the reply to request `sequence`, and skips other messages. A malformed datagram ends the
/// reply with errc::bad_message.
netlink_reply read_answer(std::span<const std::uint8_t> datagram, std::uint32_t sequence);

}  // namespace pgtorii::ha
