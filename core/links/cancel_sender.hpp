#pragma once

#include "core/links/server_dial.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/runtime/net/transport.hpp"

#include <functional>
#include <string>

namespace pgtorii::core {

/// One cancel request on its way to a server, over a connection of its own. It is over when the
/// server has closed that connection: by then the signal has been sent, so a link that waits for
/// the end can't have its next query hit. A server that takes too long may still read it later, and
/// hit whatever its process runs then.
class cancel_sender {
public:
    /// `done` runs once, on the worker, from inside this object: it may only mark it. `may_strike`:
    /// the request was sent, and the server has not closed the connection.
    cancel_sender(runtime::worker& home, server_place place, std::string request,
                  std::function<void(bool may_strike)> done);
    void start();
    bool is_done() const { return root_.is_done(); }

private:
    runtime::task<> run();
    runtime::task<> send();

    static constexpr std::chrono::seconds time_limit{10};

    runtime::worker& home_;
    runtime::event_set events_;
    runtime::deadline deadline_;
    runtime::transport server_;
    server_place place_;
    std::string request_;
    std::function<void(bool may_strike)> done_;
    bool may_strike_ = false;
    runtime::task<> root_;
};

}  // namespace pgtorii::core
