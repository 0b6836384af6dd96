#include "core/handover/address_clients.hpp"

#include "core/runtime/log/log.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <netpacket/packet.h>
#include <sys/socket.h>

namespace pgtorii::core {

namespace {

constexpr std::uint32_t keep_packet = ~std::uint32_t{0};
constexpr std::uint32_t drop_packet = 0;
constexpr int held_syn_count_max = 10'000;
constexpr int syn_buffer_bytes = 4 * 1024 * 1024;

/// Offsets in an IP header without options.
struct ip_layout {
    std::uint32_t protocol;
    std::uint32_t source;
    std::uint32_t destination;
    std::uint32_t payload;
};

ip_layout ip_layout_of(const config::ip_address& address)
{
    return address.is_ipv4() ? ip_layout{9, 12, 16, 20} : ip_layout{6, 8, 24, 40};
}

/// Builds a socket filter from conditions on bytes. Offsets count from the IP header.
class packet_filter {
public:
    void return_unless(std::uint32_t action, std::uint32_t offset, std::uint32_t value,
                       std::uint32_t mask = 0xff)
    {
        program_.push_back(
            {BPF_LD | BPF_B | BPF_ABS, 0, 0, static_cast<std::uint32_t>(SKF_NET_OFF) + offset});
        program_.push_back({BPF_ALU | BPF_AND, 0, 0, mask});
        program_.push_back({BPF_JMP | BPF_JEQ, 1, 0, value});
        program_.push_back({BPF_RET, 0, 0, action});
    }
    /// Ends the filter with a test of the destination address. A local client that connects from
    /// the address itself does not match, because it cannot follow the address to another host.
    void match_destination(const config::ip_address& address, std::uint32_t matched,
                           std::uint32_t otherwise)
    {
        auto at = ip_layout_of(address);
        return_unless(otherwise, 0, address.is_ipv4() ? 0x45 : 0x60,
                      address.is_ipv4() ? 0xff : 0xf0);
        for (const auto byte : address.bytes()) return_unless(otherwise, at.destination++, byte);
        for (const auto byte : address.bytes()) return_unless(matched, at.source++, byte);
        program_.push_back({BPF_RET, 0, 0, otherwise});
    }
    bool attach_to(int socket)
    {
        const sock_fprog filter{static_cast<std::uint16_t>(program_.size()), program_.data()};
        return ::setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0;
    }

private:
    std::vector<sock_filter> program_;
};

/// Returns a socket that receives each SYN to the address and port, or a closed one on failure.
runtime::descriptor capture_syns(const config::ip_address& address, std::uint32_t port)
{
    runtime::descriptor socket{::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    const auto at = ip_layout_of(address);
    packet_filter filter;
    filter.return_unless(drop_packet, at.protocol, IPPROTO_TCP);
    filter.return_unless(drop_packet, at.payload + 2, port >> 8U);
    filter.return_unless(drop_packet, at.payload + 3, port & 0xffU);
    filter.return_unless(drop_packet, at.payload + 13, TH_SYN, TH_SYN | TH_ACK);
    filter.match_destination(address, keep_packet, drop_packet);
    sockaddr_ll all_interfaces{};
    all_interfaces.sll_family = AF_PACKET;
    all_interfaces.sll_protocol = htons(address.is_ipv4() ? ETH_P_IP : ETH_P_IPV6);
    if (!socket.is_open() || !filter.attach_to(socket.get()) ||
        ::bind(socket.get(), reinterpret_cast<const sockaddr*>(&all_interfaces),
               sizeof all_interfaces) != 0)
        return {};
    ::setsockopt(socket.get(), SOL_SOCKET, SO_RCVBUFFORCE, &syn_buffer_bytes,
                 sizeof syn_buffer_bytes);
    return socket;
}

/// Sends a packet that includes its IP header. Errors are ignored, because the client repeats a
/// lost SYN.
void send_packet(int socket, std::span<const std::uint8_t> packet, const config::ip_address& to)
{
    sockaddr_storage target{};
    target.ss_family = to.is_ipv4() ? AF_INET : AF_INET6;
    const auto offset =
        to.is_ipv4() ? offsetof(sockaddr_in, sin_addr) : offsetof(sockaddr_in6, sin6_addr);
    std::ranges::copy(to.bytes(), reinterpret_cast<std::uint8_t*>(&target) + offset);
    ::sendto(socket, packet.data(), packet.size(), MSG_DONTWAIT,
             reinterpret_cast<const sockaddr*>(&target), sizeof target);
}

}  // namespace

std::optional<config::ip_address> local_address_of(int socket)
{
    sockaddr_storage own{};
    socklen_t size = sizeof own;
    if (::getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) != 0) return std::nullopt;
    if (own.ss_family == AF_INET6)
        return config::ip_address{reinterpret_cast<const sockaddr_in6&>(own).sin6_addr.s6_addr};
    if (own.ss_family != AF_INET) return std::nullopt;
    return config::ip_address{std::bit_cast<std::array<std::uint8_t, 4>>(
        reinterpret_cast<const sockaddr_in&>(own).sin_addr)};
}

std::span<const std::uint8_t> prepare_captured_syn(std::span<std::uint8_t> packet,
                                                   const config::ip_address& address)
{
    const auto at = ip_layout_of(address);
    const auto size_min = at.payload + sizeof(tcphdr);
    if (packet.size() < size_min) return {};
    const auto word = [packet](std::size_t i) {
        return std::size_t{packet[i]} << 8U | packet[i + 1];
    };
    const auto size = address.is_ipv4() ? word(2) : at.payload + word(4);
    if (size < size_min || size > packet.size() || size % 2 != 0) return {};
    const auto checksum = at.payload + 16;
    // The TCP checksum also covers both IP addresses, which directly precede the segment. Source:
    // RFC 9293, 3.1.
    std::size_t sum = IPPROTO_TCP + size - at.payload;
    for (std::size_t i = at.source; i < size; i += 2) sum += i == checksum ? 0 : word(i);
    while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16U);
    packet[checksum] = static_cast<std::uint8_t>(~sum >> 8U);
    packet[checksum + 1] = static_cast<std::uint8_t>(~sum);
    return packet.first(size);
}

connection_hold::connection_hold(const std::vector<listening_socket>& listeners,
                                 const config::ip_address& address, int port)
    : listeners_(listeners),
      address_(address),
      captured_syns_(capture_syns(address, static_cast<std::uint32_t>(port)))
{
    // The filter also stops handshakes that have begun. If a client's first message were
    // acknowledged here, the client would wait for a response forever. Instead, the address's next
    // host resets the connection.
    packet_filter filter;
    filter.match_destination(address, drop_packet, keep_packet);
    for (const auto& each : listeners_) {
        if (each.is_unix() || filter.attach_to(each.fd())) continue;
        runtime::log::write(config::message_level::warning, {},
                            {.message = "could not hold new connections to the virtual IP",
                             .detail = runtime::last_error().message()});
    }
}

void connection_hold::forward() const
{
    if (!captured_syns_.is_open()) return;
    const runtime::descriptor out{
        ::socket(address_.is_ipv4() ? AF_INET : AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW)};
    ::setsockopt(out.get(), SOL_SOCKET, SO_SNDBUFFORCE, &syn_buffer_bytes, sizeof syn_buffer_bytes);
    std::array<std::uint8_t, 128> buffer{};
    for (int i = 0; i < held_syn_count_max; ++i) {
        const auto size = ::recv(captured_syns_.get(), buffer.data(), buffer.size(), 0);
        if (size < 0) break;
        const auto packet =
            prepare_captured_syn(std::span{buffer}.first(static_cast<std::size_t>(size)), address_);
        if (!packet.empty()) send_packet(out.get(), packet, address_);
    }
}

void connection_hold::release(const std::vector<listening_socket>& listeners)
{
    const int unused = 0;
    for (const auto& each : listeners)
        ::setsockopt(each.fd(), SOL_SOCKET, SO_DETACH_FILTER, &unused, sizeof unused);
}

}  // namespace pgtorii::core
