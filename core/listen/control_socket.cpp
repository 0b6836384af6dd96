#include "core/listen/control_socket.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

namespace pgtorii::core {

namespace {

/// Creates a socket, and calls `use`, which is bind or connect, with the address of `name`.
result<runtime::descriptor> open_control_socket(std::string name,
                                                int (*use)(int, const sockaddr*, socklen_t))
{
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    runtime::descriptor directory;
    if (name.size() >= sizeof address.sun_path) {
        const std::filesystem::path path = name;
        directory = runtime::descriptor{::open(path.parent_path().c_str(), O_PATH | O_CLOEXEC)};
        if (!directory.is_open()) return runtime::last_error();
        name = fmt::format("/proc/self/fd/{}/{}", directory.get(), path.filename().string());
    }
    if (name.size() >= sizeof address.sun_path)
        return error_code{ENAMETOOLONG, boost::system::system_category()};
    name.copy(address.sun_path, name.size());
    if (name.starts_with('@')) address.sun_path[0] = '\0';
    const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());

    runtime::descriptor socket{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
    if (!socket.is_open()) return runtime::last_error();
    ::fchmod(socket.get(), 0600);  // bind() gives this mode to the file
    if (use(socket.get(), reinterpret_cast<const sockaddr*>(&address), length) != 0)
        return runtime::last_error();
    return socket;
}

}  // namespace

std::string control_socket_beside(const std::filesystem::path& pid_file)
{
    return pid_file.string() + ".sock";
}

std::string control_socket_for(const std::filesystem::path& config_file)
{
    // The file itself may be replaced or be a changing symbolic link. The directory's inode
    // distinguishes containers that share a network namespace.
    std::error_code ignored;
    const auto directory = std::filesystem::canonical(config_file.parent_path(), ignored);
    struct stat status{};
    ::stat(directory.c_str(), &status);
    const auto location = fmt::format("{} {} {}", status.st_dev, status.st_ino,
                                      (directory / config_file.filename()).string());
    // FNV-1a: unlike std::hash, it is the same in every build.
    std::uint64_t hash = 0xcbf29ce484222325;
    for (const char each : location)
        hash = (hash ^ static_cast<unsigned char>(each)) * 0x100000001b3;
    return fmt::format("@pgtorii.{:016x}", hash);
}

result<runtime::descriptor> listen_on_control_socket(const std::string& name)
{
    std::error_code ignored;
    if (!name.starts_with('@') && is_socket(std::filesystem::symlink_status(name, ignored)) &&
        connect_to_control_socket(name).has_error())
        ::unlink(name.c_str());
    auto socket = open_control_socket(name, ::bind);
    if (socket && ::listen(socket->get(), SOMAXCONN) != 0) return runtime::last_error();
    return socket;
}

result<runtime::descriptor> connect_to_control_socket(const std::string& name)
{
    return open_control_socket(name, ::connect);
}

std::optional<ucred> peer_credentials(const runtime::descriptor& socket)
{
    ucred peer{};
    socklen_t length = sizeof peer;
    if (::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0)
        return std::nullopt;
    return peer;
}

}  // namespace pgtorii::core
