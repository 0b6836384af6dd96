#pragma once

#include "core/base/result.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <filesystem>
#include <optional>
#include <string>
#include <sys/socket.h>

/// The Unix sockets on which the process serves REST to its own user and to root. A name is an
/// absolute path, or begins with "@" in the abstract namespace (Linux, unix(7)).
namespace pgtorii::core {

/// Returns the socket beside the PID file. The lock on that file also protects the socket.
std::string control_socket_beside(const std::filesystem::path& pid_file);

/// Returns the abstract socket that is named after the location of pgpool.conf. It identifies the
/// process whatever the file contains, but only within one network namespace.
std::string control_socket_for(const std::filesystem::path& config_file);

/// Creates a non-blocking listening socket with mode 0600. Replaces a stale socket file, but no
/// other kind of file. The directory's path may be longer than sockaddr_un allows.
result<runtime::descriptor> listen_on_control_socket(const std::string& name);

/// Returns a non-blocking connection. Errors: ENOENT or ECONNREFUSED if no process listens.
result<runtime::descriptor> connect_to_control_socket(const std::string& name);

/// Returns the process and user at the other end of a Unix socket.
std::optional<ucred> peer_credentials(const runtime::descriptor& socket);

}  // namespace pgtorii::core
