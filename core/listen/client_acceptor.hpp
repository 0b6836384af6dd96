#pragma once

#include "core/listen/accepting.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"
#include "core/session/worker/worker_context.hpp"

#include <list>
#include <vector>

namespace pgtorii::core {

/// Accepts all clients on one worker, and spreads them over the workers. If several watched the
/// sockets, each client would wake them all: EPOLLEXCLUSIVE has no effect in a nested epoll set.
/// Used on its worker only; created and destroyed while the worker does not run.
class client_acceptor {
public:
    /// `all` has the context of every worker. A client goes to the worker with the fewest sessions.
    /// Throws if a socket cannot be watched.
    client_acceptor(worker_context& here, const std::vector<worker_context*>& all,
                    const std::vector<listening_socket>& sockets);

    void open() { task_.start(); }
    /// Stops accepting. Clients handed to other workers may still be in those workers' queues.
    /// Those in the backlog of a shared socket are accepted first.
    void close();

private:
    runtime::task<> accept_clients();
    void accept_pending(runtime::watched_descriptor& listener);
    void empty_backlog(int listener);
    bool has_capacity() const;
    void hand_over(arrival client);

    worker_context& home_;
    const std::vector<worker_context*>& workers_;
    runtime::event_set events_;
    runtime::deadline pause_;
    std::list<runtime::watched_descriptor> sockets_;
    std::vector<int> shared_;  // the descriptors of those that have SO_REUSEPORT
    runtime::task<> task_;
};

}  // namespace pgtorii::core
