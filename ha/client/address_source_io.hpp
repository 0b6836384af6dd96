#pragma once

#include "core/base/result.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/control/executor.hpp"
#include "ha/view/cluster_view.hpp"

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// All addresses of a name, by getaddrinfo: blocks for as long as the resolver takes.
[[nodiscard]] result<std::vector<socket_address>> ask_resolver(const std::string& hostname,
                                                               int port);

/// The addresses of one server. Control thread only.
///
/// Directories of Unix-domain sockets and numeric addresses need no resolver. Names are asked again
/// each time, so that a moved service name is noticed; but a resolver that fails or hangs does not
/// make a server unreachable whose addresses are known: the last ones serve until it answers.
/// getaddrinfo can't be cancelled: each look-up has a thread of its own, so that one name that
/// hangs holds up no other. All who ask meanwhile wait for the same one, and its answer is used by
/// a later call, too.
class address_source {
public:
    using resolver =
        std::function<result<std::vector<socket_address>>(const std::string& hostname, int port)>;

    /// `ask` runs on another thread, and perhaps longer than this object lives.
    address_source(runtime::executor home, std::string hostname, int port,
                   resolver ask = &ask_resolver);
    address_source(const address_source&) = delete;
    address_source& operator=(const address_source&) = delete;

    /// Returns the source that others on this thread hold for the same name, or a new one. Thus the
    /// steps of a failover know the addresses that the health checks have used.
    static std::shared_ptr<address_source> shared(runtime::executor home,
                                                  const std::string& hostname, int port);

    bool is_of(const std::string& hostname, int port) const
    {
        return hostname_ == hostname && port_ == port;
    }

    /// Errors: errc::socket_path_too_long, errc::name_unresolved, errc::check_late, or the
    /// resolver's own.
    runtime::awaitable<result<std::vector<socket_address>>> resolve(clock::time_point deadline);

private:
    using lookup = runtime::background_job<result<std::vector<socket_address>>>;

    void learn(lookup& from);

    runtime::executor home_;
    std::string hostname_;
    int port_;
    resolver ask_;
    std::vector<socket_address> known_;
    error_code failure_;  // of the last look-up
    clock::time_point unanswered_since_ = clock::time_point::max();
    std::shared_ptr<lookup> lookup_;  // null: none is under way
};

/// Returns the IP address as text, without the port and scope; empty for a Unix-domain socket.
std::string numeric_host(const socket_address& address);

/// The address of a Unix-domain socket (`hostname` is a directory) or a numeric address; for a name
/// errc::name_unresolved.
[[nodiscard]] result<socket_address> literal_address(const std::string& hostname, int port);

}  // namespace pgtorii::ha
