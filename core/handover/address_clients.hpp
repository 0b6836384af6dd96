#pragma once

#include "config/auth/ip_address.hpp"
#include "core/listen/listener.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

/// The sockets of the clients that connect to one address of this host: the virtual IP.
namespace pgtorii::core {

/// Returns the address to which the client has connected, or nullopt for a Unix or closed socket.
std::optional<config::ip_address> local_address_of(int socket);

/// Prepares a captured SYN to `address` for sending: removes the link-layer padding, and sets the
/// TCP checksum, which virtual interfaces leave out. Returns an empty span if its length is
/// invalid.
std::span<const std::uint8_t> prepare_captured_syn(std::span<std::uint8_t> packet,
                                                   const config::ip_address& address);

/// Keeps new connections to an address waiting while it moves to another host. Established
/// connections and other addresses are not affected.
///
/// The listeners ignore a SYN to the address. The client would repeat it only after a second, so
/// with CAP_NET_RAW a copy is kept for the address's next host, which responds to the client
/// directly.
class connection_hold {
public:
    /// `listeners` must outlive the hold. A failure is logged.
    connection_hold(const std::vector<listening_socket>& listeners,
                    const config::ip_address& address, int port);
    ~connection_hold() { release(listeners_); }
    connection_hold(const connection_hold&) = delete;
    connection_hold& operator=(const connection_hold&) = delete;

    /// Sends the SYN packets captured so far to the host that has the address now.
    void forward() const;

    /// Lets the listeners accept all connections again. This also removes a packet filter that a
    /// killed process has left on the sockets of a service manager.
    static void release(const std::vector<listening_socket>& listeners);

private:
    const std::vector<listening_socket>& listeners_;
    config::ip_address address_;
    runtime::descriptor captured_syns_;  // a packet socket, whose receive buffer is the queue
};

}  // namespace pgtorii::core
