#pragma once

#include "core/base/result.hpp"
#include "core/listen/listener.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <chrono>
#include <functional>
#include <optional>
#include <string>

/// Accepts client connections, for any protocol.
namespace pgtorii::core {

/// The address of a client.
struct peer_address {
    std::string host;  ///< "[local]" for a Unix socket.
    int port = 0;      ///< 0 for a Unix socket.
};

/// A client that has just connected. Its socket is non-blocking.
struct arrival {
    runtime::descriptor socket;
    peer_address from;
};

/// The acceptor yields after this many connections, because clients may arrive faster than they can
/// be accepted.
inline constexpr int accept_count_max = 16;
/// How long to wait after an error of accept_next().
inline constexpr std::chrono::milliseconds accept_pause{100};

/// Accepts the next pending connection, or returns nullopt if there is none. Logs and returns an
/// error if file descriptors or memory are exhausted.
result<std::optional<arrival>> accept_next(int listener);

/// Accepts until the task is cancelled, or `from` is closed. Calls `hand_over` for each client.
/// `from` must outlive the task.
runtime::awaitable<> accept_from(const listening_socket& from,
                                 std::function<void(arrival)> hand_over);

}  // namespace pgtorii::core
