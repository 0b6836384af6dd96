#include "admin/pcp_client/pcp_client_io.hpp"

#include "config/parameters/settings.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <netdb.h>
#include <ostream>
#include <sys/socket.h>
#include <sys/un.h>

namespace pgtorii::admin::pcp_client {

namespace {

using runtime::descriptor;

constexpr std::size_t read_bytes = 64 << 10;
// Debian's directory comes first, because any user can create a socket in /tmp.
constexpr std::array default_socket_directories{config::socket_directory, "/tmp"};

/// On failure, returns a closed descriptor and sets errno.
descriptor connect_socket(int family, const sockaddr* address, socklen_t size,
                          std::chrono::seconds limit)
{
    descriptor opened{::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    if (!opened.is_open()) return opened;
    const timeval timeout{.tv_sec = limit.count(), .tv_usec = 0};
    for (const int option : {SO_SNDTIMEO, SO_RCVTIMEO})
        ::setsockopt(opened.get(), SOL_SOCKET, option, &timeout, sizeof timeout);
    while (::connect(opened.get(), address, size) != 0) {
        if (errno == EINTR) continue;
        const int cause = errno == EINPROGRESS ? ETIMEDOUT : errno;
        opened.close();
        errno = cause;
        break;
    }
    return opened;
}

descriptor connect_unix(const std::string& path, std::chrono::seconds limit)
{
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) {
        errno = ENAMETOOLONG;
        return {};
    }
    path.copy(address.sun_path, path.size());
    return connect_socket(AF_UNIX, reinterpret_cast<const sockaddr*>(&address), sizeof address,
                          limit);
}

std::string socket_path(std::string_view directory, int port)
{
    return fmt::format("{}/.s.PGSQL.{}", directory, port);
}

[[noreturn]] void refuse(std::string_view kind, std::string_view name, std::string_view why)
{
    throw refused{fmt::format("ERROR: connection to {} \"{}\" failed with error \"{}\"", kind,
                              config::printable(name), why)};
}

connection connect_locally(int port, std::chrono::seconds limit)
{
    int cause = 0;
    for (const auto* const directory : default_socket_directories) {
        connection opened{.socket = connect_unix(socket_path(directory, port), limit),
                          .host = "localhost"};
        if (opened.socket.is_open()) return opened;
        if (cause == 0) cause = errno;
    }
    refuse("socket", socket_path(default_socket_directories.front(), port), std::strerror(cause));
}

/// Connects to the first address of `host` that accepts the connection.
connection connect_by_tcp(const std::string& host, int port, std::chrono::seconds limit)
{
    addrinfo wanted{};
    wanted.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    const int failure = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &wanted, &found);
    if (failure != 0) refuse("host", host, ::gai_strerror(failure));
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> addresses{found, &::freeaddrinfo};
    int cause = 0;
    for (const auto* each = found; each != nullptr; each = each->ai_next) {
        connection opened{
            .socket = connect_socket(each->ai_family, each->ai_addr, each->ai_addrlen, limit),
            .host = host};
        if (opened.socket.is_open()) return opened;
        cause = errno;
    }
    refuse("host", host, std::strerror(cause));
}

void send_all(const descriptor& socket, std::string_view bytes)
{
    while (!bytes.empty()) {
        const auto count = ::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
        if (count < 0 && errno == EINTR) continue;
        // Ignore the error, so that the caller reads any message that the server sent before
        // closing.
        if (count <= 0) return;
        bytes.remove_prefix(static_cast<std::size_t>(count));
    }
}

}  // namespace

connection connect_to(const std::string& host, int port, std::chrono::seconds limit)
{
    if (host.empty()) return connect_locally(port, limit);
    if (!host.starts_with('/')) return connect_by_tcp(host, port, limit);
    const auto path = socket_path(host, port);
    const bool is_default =
        std::ranges::contains(default_socket_directories, std::string_view{host});
    connection opened{.socket = connect_unix(path, limit), .host = is_default ? "localhost" : host};
    if (!opened.socket.is_open()) refuse("socket", path, std::strerror(errno));
    return opened;
}

void run_conversation(conversation& exchange, const descriptor& socket, std::ostream* trace)
{
    std::string buffer(read_bytes, '\0');
    for (auto state = conversation::state::awaiting_salt;
         state != conversation::state::done && state != conversation::state::failed;) {
        send_all(socket, exchange.take_output());
        const auto count = ::recv(socket.get(), buffer.data(), buffer.size(), 0);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) throw refused{"ERROR: unable to read data from socket."};
        state = exchange.take({buffer.data(), static_cast<std::size_t>(count)});
        if (trace != nullptr) *trace << exchange.take_trace();
    }
}

void send_terminate(const descriptor& socket, std::ostream* trace)
{
    std::string packet;
    protocol::add_pcp_packet(packet, 'X', {});
    send_all(socket, packet);
    if (trace != nullptr) *trace << "DEBUG: send: tos=\"X\", len=4\n";
}

}  // namespace pgtorii::admin::pcp_client
