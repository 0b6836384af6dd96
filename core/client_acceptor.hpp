#pragma once

#include "core/accepting.hpp"
#include "core/runtime/deadlines.hpp"
#include "core/runtime/event_set.hpp"
#include "core/runtime/readiness.hpp"
#include "core/runtime/task.hpp"
#include "core/session/worker/session_home.hpp"

#include <list>
#include <vector>

namespace pgtorii::core {

/// The clients' way in on one worker. The doors of all workers wait at the same listening sockets:
/// a new client wakes a worker that is idle, if there is one, and mostly stays there. No other
/// thread has to be woken for it. Home worker only, but for making and destroying it, which is done
/// while the worker does not run.
class client_door {
public:
    /// `all`: the homes of every worker. A client goes to one with the fewest sessions. Throws if a
    /// socket can't be watched.
    client_door(session_home& here, const std::vector<session_home*>& all,
                const std::vector<listening_socket>& sockets);

    void open() { task_.start(); }
    /// No client is accepted any more. Those that have gone to other workers stand in their queues.
    void close() { sockets_.clear(); }

private:
    runtime::task<> let_in();
    void let_in_from(runtime::watched_descriptor& listener);
    void hand_over(arrival client);

    session_home& home_;
    const std::vector<session_home*>& all_;
    runtime::event_set events_;
    runtime::deadline pause_;
    std::list<runtime::watched_descriptor> sockets_;
    runtime::task<> task_;
};

}  // namespace pgtorii::core
