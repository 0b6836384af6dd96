#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <deque>
#include <functional>
#include <mutex>
#include <set>
#include <thread>

namespace pgtorii::core {

/// Blocks SIGHUP, SIGUSR1 and SIGUSR2, which then stay pending until a signal_queue reads them.
/// Call it before any thread is started.
void block_command_signals();

/// Records SIGHUP, SIGUSR1 and SIGUSR2 in the order of their arrival. The kernel keeps neither the
/// order nor the number of pending signals, so a thread that does nothing else reads them at once.
class signal_queue {
public:
    /// Signals that were pending at the same moment, so that their order is unknown.
    using group = std::set<int>;

    /// `on_arrival` runs on the queue's thread. Throws std::system_error.
    explicit signal_queue(std::function<void()> on_arrival);
    ~signal_queue();

    /// Removes the oldest signals, and returns them. If the result is empty, all signals that were
    /// sent before the call have been taken.
    group take();

private:
    void record_pending();
    void read_until_closed(const std::function<void()>& on_arrival);

    runtime::descriptor signals_;
    runtime::descriptor closing_;
    std::mutex mutex_;
    std::deque<group> arrived_;
    std::jthread reader_;
};

}  // namespace pgtorii::core
