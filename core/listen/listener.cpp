#include "core/listen/listener.hpp"

#include "core/listen/control_socket.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <grp.h>
#include <memory>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <optional>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

namespace pgtorii::core {

namespace {

constexpr const char* busy_port_hint =
    "Is another postmaster already running on port {}? If not, wait a few seconds and retry.";

std::string text_of(const sockaddr* address, socklen_t length, int port)
{
    char host[NI_MAXHOST];
    if (::getnameinfo(address, length, host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0)
        return "?";
    return address->sa_family == AF_INET6 ? fmt::format("[{}]:{}", host, port)
                                          : fmt::format("{}:{}", host, port);
}

/// PostgreSQL's words: could not bind IPv4 address "127.0.0.1": Address already in use
std::string bind_text(const sockaddr& address, socklen_t length, int cause)
{
    char host[NI_MAXHOST] = "?";
    ::getnameinfo(&address, length, host, sizeof host, nullptr, 0, NI_NUMERICHOST);
    return fmt::format("could not bind {} address \"{}\": {}",
                       address.sa_family == AF_INET6 ? "IPv6" : "IPv4", host, std::strerror(cause));
}

struct address_list_deleter {
    void operator()(addrinfo* list) const { ::freeaddrinfo(list); }
};

/// For what comes in here: clients' sockets have what the listening one has (Linux, tcp(7)).
void prepare_for_messages(const runtime::descriptor& socket)
{
    const int on = 1;
    ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    ::setsockopt(socket.get(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

runtime::descriptor bound_tcp(const addrinfo& address, int backlog, bool is_shared)
{
    runtime::descriptor socket{
        ::socket(address.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (!socket.is_open()) return socket;
    prepare_for_messages(socket);
    const int on = 1;
    ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (is_shared) ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    if (address.ai_family == AF_INET6) {
        // Two families, two sockets, as PostgreSQL does: addresses never come in mapped form.
        ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
    }
    if (::bind(socket.get(), address.ai_addr, address.ai_addrlen) != 0 ||
        (backlog > 0 && ::listen(socket.get(), backlog) != 0)) {
        const int cause = errno;
        socket.close();
        errno = cause;
    }
    return socket;
}

runtime::descriptor locked_file(const std::string& socket_path)
{
    const auto lock_path = socket_path + ".lock";
    runtime::descriptor lock{
        ::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)};
    if (!lock.is_open()) {
        throw listen_failure{
            fmt::format("could not create lock file \"{}\": {}", lock_path, std::strerror(errno)),
            ""};
    }
    // The lock dies with its process, so a file that a crash left is no obstacle, whatever pid it
    // names.
    if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
        throw listen_failure{
            fmt::format("lock file \"{}\" already exists", lock_path),
            fmt::format("Is another postmaster using socket file \"{}\"?", socket_path)};
    }
    return lock;
}

/// A PostgreSQL server, or Pgpool-II, may use the path without our kind of lock: it answers a
/// connection.
void refuse_if_served(const sockaddr_un& address, int port)
{
    const runtime::descriptor probe{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    if (::connect(probe.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return;
    throw listen_failure{fmt::format("could not bind Unix address \"{}\": {}",
                                     static_cast<const char*>(address.sun_path),
                                     std::strerror(EADDRINUSE)),
                         fmt::format(busy_port_hint, port)};
}

sockaddr_un unix_address(const std::string& path)
{
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) {
        throw listen_failure{
            fmt::format("Unix-domain socket path \"{}\" is too long (maximum {} bytes)", path,
                        sizeof address.sun_path - 1),
            ""};
    }
    std::memcpy(address.sun_path, path.data(), path.size());
    return address;
}

gid_t id_of_group(const std::string& group)
{
    const auto* const entry = ::getgrnam(group.c_str());
    if (!entry) throw listen_failure{fmt::format("group \"{}\" does not exist", group), ""};
    return entry->gr_gid;
}

void set_access(const std::string& path, unsigned permissions, const std::string& group)
{
    if (!group.empty()) {
        if (::chown(path.c_str(), static_cast<uid_t>(-1), id_of_group(group)) != 0) {
            throw listen_failure{
                fmt::format("could not set group of file \"{}\": {}", path, std::strerror(errno)),
                ""};
        }
    }
    if (::chmod(path.c_str(), permissions) != 0) {
        throw listen_failure{
            fmt::format("could not set permissions of file \"{}\": {}", path, std::strerror(errno)),
            ""};
    }
}

}  // namespace

listening_socket::listening_socket(listening_socket&& other) noexcept
    : socket_(std::move(other.socket_)),
      lock_(std::move(other.lock_)),
      name_(std::move(other.name_)),
      unix_path_(std::exchange(other.unix_path_, {})),
      is_shared_(other.is_shared_)
{
}

listening_socket::~listening_socket()
{
    if (unix_path_.empty()) return;
    ::unlink(unix_path_.c_str());
    if (lock_.is_open()) ::unlink((unix_path_ + ".lock").c_str());
}

listening_socket listening_socket::open_control(const std::string& name)
{
    auto socket = listen_on_control_socket(name);
    if (socket.has_error()) {
        throw listen_failure{
            fmt::format("could not bind Unix address \"{}\": {}", name, socket.error().message()),
            "Commands such as \"pgtorii status\" may not find this process."};
    }
    listening_socket made;
    made.socket_ = std::move(*socket);
    made.name_ = name;
    if (!name.starts_with('@')) made.unix_path_ = name;
    return made;
}

listening_socket::tcp_sockets listening_socket::open_tcp(const std::vector<std::string>& hosts,
                                                         int port, int backlog, bool is_shared)
{
    tcp_sockets all;
    for (const auto& host : hosts) open_host(all, host, port, backlog, is_shared);
    return all;
}

void listening_socket::open_host(tcp_sockets& all, const std::string& host, int port, int backlog,
                                 bool is_shared)
{
    addrinfo wanted{};
    wanted.ai_socktype = SOCK_STREAM;
    wanted.ai_flags = AI_PASSIVE;
    addrinfo* list = nullptr;
    const auto service = std::to_string(port);
    const int outcome =
        ::getaddrinfo(host == "*" ? nullptr : host.c_str(), service.c_str(), &wanted, &list);
    if (outcome != 0) {
        all.failures.emplace_back(
            fmt::format("could not translate host name \"{}\", service \"{}\" to address: {}", host,
                        port, ::gai_strerror(outcome)),
            "");
        return;
    }
    const std::unique_ptr<addrinfo, address_list_deleter> owned{list};

    const auto is_open = [&all](const std::string& name) {
        return std::ranges::any_of(all.opened,
                                   [&name](const auto& each) { return each.name() == name; });
    };
    bool has_address = false;
    std::optional<listen_failure> lacking;  // a family that this machine may do without
    for (const auto* each = list; each; each = each->ai_next) {
        listening_socket made;
        made.name_ = text_of(each->ai_addr, each->ai_addrlen, port);
        const auto* const all_interfaces = each->ai_family == AF_INET6 ? "[::]:{}" : "0.0.0.0:{}";
        if (is_open(made.name_) || is_open(fmt::format(fmt::runtime(all_interfaces), port))) {
            has_address = true;
            continue;
        }
        made.socket_ = bound_tcp(*each, backlog, is_shared);
        made.is_shared_ = is_shared;
        if (made.socket_.is_open()) {
            has_address = true;
            all.opened.push_back(std::move(made));
            continue;
        }
        const int cause = errno;
        listen_failure failure{bind_text(*each->ai_addr, each->ai_addrlen, cause),
                               cause == EADDRINUSE ? fmt::format(busy_port_hint, port) : ""};
        const bool has_no_ipv6 = cause == EADDRNOTAVAIL && each->ai_family == AF_INET6;
        if (cause == EAFNOSUPPORT || has_no_ipv6) {
            lacking = std::move(failure);
        } else {
            all.failures.push_back(std::move(failure));
        }
    }
    if (!has_address && lacking) all.failures.push_back(std::move(*lacking));
}

std::optional<listening_socket> listening_socket::adopt(runtime::descriptor given, int port)
{
    int listens = 0;
    socklen_t size = sizeof listens;
    ::getsockopt(given.get(), SOL_SOCKET, SO_ACCEPTCONN, &listens, &size);
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    auto* const plain = reinterpret_cast<sockaddr*>(&address);
    if (listens == 0 || ::getsockname(given.get(), plain, &length) != 0) return std::nullopt;
    listening_socket made;
    if (address.ss_family == AF_UNIX) {
        const auto& path = reinterpret_cast<const sockaddr_un&>(address).sun_path;
        made.name_ = path;
        if (!made.name_.ends_with(fmt::format(".s.PGSQL.{}", port))) return std::nullopt;
    } else {
        const int own_port = ntohs(address.ss_family == AF_INET6
                                       ? reinterpret_cast<const sockaddr_in6&>(address).sin6_port
                                       : reinterpret_cast<const sockaddr_in&>(address).sin_port);
        if (own_port != port) return std::nullopt;
        made.name_ = text_of(plain, length, port);
        prepare_for_messages(given);
    }
    made.socket_ = std::move(given);
    return made;
}

std::optional<listen_failure> listening_socket::find_unix_obstacle(const std::string& directory,
                                                                   int port,
                                                                   const std::string& group)
{
    try {
        refuse_if_served(unix_address(fmt::format("{}/.s.PGSQL.{}", directory, port)), port);
        if (group.empty()) return std::nullopt;
        const auto id = id_of_group(group);
        if (::geteuid() == 0 || id == ::getegid() || ::group_member(id) != 0) return std::nullopt;
        return listen_failure{fmt::format("current user is not a member of group \"{}\"", group),
                              "Correct unix_socket_group."};
    } catch (const listen_failure& wrong) {
        return wrong;
    }
}

listening_socket listening_socket::open_unix(const std::string& directory, int port, int backlog,
                                             unsigned permissions, const std::string& group)
{
    const auto path = fmt::format("{}/.s.PGSQL.{}", directory, port);
    const auto address = unix_address(path);
    listening_socket made;
    made.name_ = path;
    made.lock_ = locked_file(path);
    refuse_if_served(address, port);
    const auto owner = fmt::format("{}\n", ::getpid());
    if (::ftruncate(made.lock_.get(), 0) != 0 ||
        ::pwrite(made.lock_.get(), owner.data(), owner.size(), 0) < 0) {
        throw listen_failure{
            fmt::format("could not write lock file \"{}.lock\": {}", path, std::strerror(errno)),
            ""};
    }
    ::unlink(path.c_str());
    made.socket_ =
        runtime::descriptor{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (!made.socket_.is_open() ||
        ::bind(made.socket_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) !=
            0) {
        throw listen_failure{
            fmt::format("could not bind Unix address \"{}\": {}", path, std::strerror(errno)), ""};
    }
    made.unix_path_ = path;
    set_access(path, permissions, group);
    if (::listen(made.socket_.get(), backlog) != 0) {
        throw listen_failure{
            fmt::format("could not listen on Unix address \"{}\": {}", path, std::strerror(errno)),
            ""};
    }
    return made;
}

}  // namespace pgtorii::core
