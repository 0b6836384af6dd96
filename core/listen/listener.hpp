#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Why a socket can't be listened on, in PostgreSQL's words. Start-up only.
class listen_failure : public std::runtime_error {
public:
    listen_failure(const std::string& message, std::string hint_text)
        : std::runtime_error(message),
          hint(std::move(hint_text))
    {
    }
    std::string hint;
};

/// The backlog where no parameter tells it. With a short one a flood would cost others a second,
/// until their systems knock again.
inline constexpr int steady_backlog = 1'000;

/// A listening socket, non-blocking. A Unix socket also holds its lock file, and both files go with
/// it.
class listening_socket {
public:
    struct tcp_sockets;
    /// Listens on all addresses that `hosts` name ("*": every interface of both families), as far
    /// as they can be had. One that another program listens on can't, unless both share it
    /// (SO_REUSEPORT).
    /// With a `backlog` of zero they are only bound, to find out whether that is possible.
    static tcp_sockets open_tcp(const std::vector<std::string>& hosts, int port, int backlog,
                                bool is_shared = false);

    /// `directory`/.s.PGSQL.`port`, guarded by a lock file beside it as PostgreSQL does: a socket
    /// file left by a process that died is replaced, one that a live process holds is not.
    /// `permissions`: mode bits; `group`: empty keeps ours.
    static listening_socket open_unix(const std::string& directory, int port, int backlog,
                                      unsigned permissions, const std::string& group);

    /// Opens a socket of core/listen/control_socket.hpp. The caller holds the lock on the PID file.
    static listening_socket open_control(const std::string& name);

    /// Why open_unix would fail even with write access to the directory. Creates nothing.
    static std::optional<listen_failure> find_unix_obstacle(const std::string& directory, int port,
                                                            const std::string& group);

    /// A socket that somebody else has opened and keeps: its files are not ours. Returns nullopt if
    /// it does not listen on `port`, which of a Unix socket is the end of its name.
    static std::optional<listening_socket> adopt(runtime::descriptor given, int port);
    bool is_unix() const { return name_.starts_with('/') || name_.starts_with('@'); }

    /// Returns true if other processes may listen on its address, with queues of their own.
    bool is_shared() const { return is_shared_; }

    listening_socket(listening_socket&&) noexcept;
    listening_socket& operator=(listening_socket&&) = delete;
    ~listening_socket();

    int fd() const { return socket_.get(); }
    /// For the log: "127.0.0.1:9999" or the path.
    const std::string& name() const { return name_; }

private:
    listening_socket() = default;
    static void open_host(tcp_sockets& all, const std::string& host, int port, int backlog,
                          bool is_shared);

    runtime::descriptor socket_;
    runtime::descriptor lock_;
    std::string name_;
    std::string unix_path_;
    bool is_shared_ = false;
};

struct listening_socket::tcp_sockets {
    std::vector<listening_socket> opened;
    /// Why addresses are missing. None for a family that the machine doesn't have when the host has
    /// an address of the other one, nor for an address that a socket before it covers.
    std::vector<listen_failure> failures;
};

}  // namespace pgtorii::core
