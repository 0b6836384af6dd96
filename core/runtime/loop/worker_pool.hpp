#pragma once

#include "core/base/clock.hpp"
#include "core/runtime/loop/event_loop.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/runtime/loop/worker_placement.hpp"

#include <cstdint>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

namespace pgtorii::runtime {

/// How the workers are placed on the threads. Only tests use another rule than the first.
enum class placement_rule : std::uint8_t {
    by_load,   ///< See worker_placement.
    apart,     ///< Each worker stays on a thread of its own.
    restless,  ///< Workers that have work change threads every few milliseconds.
};

/// Returns `by_load`, unless PGTORII_TEST_PLACEMENT names another rule.
placement_rule default_placement_rule();

/// The workers of the process, and as many threads. Each thread measures its own load, and moves
/// its workers as worker_placement decides. A thread without workers sleeps.
class worker_pool {
public:
    explicit worker_pool(int count, placement_rule rule = default_placement_rule(),
                         wait_method method = default_wait_method());

    worker& at(int index) { return workers_[static_cast<std::size_t>(index)]; }

    void start();
    /// Ends the threads when each worker has run all that was posted to it before. The caller may
    /// then use the objects of all workers.
    void join();

private:
    /// Only its own thread uses it, once that runs.
    struct thread_state {
        event_loop loop;
        std::vector<worker*> workers;
        clock::time_point sample_began{};
        clock::duration cpu_time_before{};
    };

    thread_state& thread_at(int index) { return states_[static_cast<std::size_t>(index)]; }
    void begin_sample(int thread);
    thread_sample take_sample(int thread);
    void review(int thread);
    void move(int thread, const worker_move& order);

    placement_rule rule_;
    std::mutex mutex_;  // for placement_
    worker_placement placement_;
    std::deque<thread_state> states_;
    std::deque<worker> workers_;  // their timers need the event loops
    std::vector<std::thread> threads_;
};

}  // namespace pgtorii::runtime
