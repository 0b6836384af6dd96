#include "ha/vip/interface_address_io.hpp"

#include "core/runtime/loop/descriptor.hpp"
#include "ha/vip/address_announcement.hpp"

#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>

namespace pgtorii::ha {
namespace {

using runtime::descriptor;
using runtime::last_error;

/// The kernel sends no larger datagram to a reader whose buffer has this size.
constexpr std::size_t datagram_bytes_max = 32 * 1024;
/// Each request has its own socket, so one sequence number is enough.
constexpr std::uint32_t sequence = 1;

/// The kernel queues its reply before send() returns, so this never waits.
result<std::vector<assigned_address>> netlink_request(const octets& request)
{
    const descriptor socket{
        ::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE)};
    if (!socket.is_open()) return last_error();
    if (::send(socket.get(), request.data(), request.size(), 0) < 0) return last_error();
    std::vector<assigned_address> addresses;
    octets buffer(datagram_bytes_max);
    for (;;) {
        const auto size = ::recv(socket.get(), buffer.data(), buffer.size(), MSG_TRUNC);
        if (size < 0) return last_error();
        if (static_cast<std::size_t>(size) > buffer.size())
            return error_code{EMSGSIZE, boost::system::system_category()};
        const auto answer =
            read_answer(std::span{buffer}.first(static_cast<std::size_t>(size)), sequence);
        if (answer.failure) return answer.failure;
        addresses.insert(addresses.end(), answer.addresses.begin(), answer.addresses.end());
        if (answer.is_over) return addresses;
    }
}

error_code failure_of(const octets& request)
{
    const auto answer = netlink_request(request);
    return answer ? error_code{} : answer.error();
}

struct hardware {
    bool has_neighbors = true;
    mac_address address{};
};

result<hardware> hardware_of(int socket, const std::string& device)
{
    ifreq request{};
    device.copy(request.ifr_name, sizeof request.ifr_name - 1);
    if (::ioctl(socket, SIOCGIFHWADDR, &request) != 0) return last_error();
    hardware found;
    found.has_neighbors = request.ifr_hwaddr.sa_family != ARPHRD_LOOPBACK;
    if (found.has_neighbors && request.ifr_hwaddr.sa_family != ARPHRD_ETHER)
        return error_code{EOPNOTSUPP, boost::system::system_category()};
    std::memcpy(found.address.data(), request.ifr_hwaddr.sa_data, found.address.size());
    return found;
}

}  // namespace

error_code set_address(const config::ip_address& address, const interface_binding& binding,
                       std::chrono::seconds lifetime)
{
    const auto index = ::if_nametoindex(binding.device.c_str());
    if (index == 0) return last_error();
    return failure_of(request_to_set(address, binding, index, lifetime, sequence));
}

error_code remove_address(const config::ip_address& address, const interface_binding& binding)
{
    const auto index = ::if_nametoindex(binding.device.c_str());
    if (index == 0) return errno == ENODEV ? error_code{} : last_error();
    const auto failure = failure_of(request_to_remove(address, binding, index, sequence));
    return failure.value() == EADDRNOTAVAIL ? error_code{} : failure;
}

result<std::vector<assigned_address>> list_addresses()
{
    return netlink_request(request_to_list(sequence));
}

std::string device_without_carrier(unsigned device_index)
{
    const descriptor socket{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
    ifreq request{};
    if (::if_indextoname(device_index, request.ifr_name) == nullptr ||
        ::ioctl(socket.get(), SIOCGIFFLAGS, &request) != 0 ||
        (request.ifr_flags & IFF_RUNNING) != 0)
        return {};
    return request.ifr_name;
}

error_code announce_address(const config::ip_address& address, const std::string& device)
{
    const descriptor socket{::socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    if (!socket.is_open()) return last_error();
    const auto from = hardware_of(socket.get(), device);
    if (!from) return from.error();
    if (!from->has_neighbors) return {};
    sockaddr_ll to{};
    to.sll_family = AF_PACKET;
    to.sll_ifindex = static_cast<int>(::if_nametoindex(device.c_str()));
    for (const auto& frame : announcement_of(address, from->address)) {
        if (::sendto(socket.get(), frame.data(), frame.size(), 0,
                     reinterpret_cast<const sockaddr*>(&to), sizeof to) < 0)
            return last_error();
    }
    return {};
}

}  // namespace pgtorii::ha
