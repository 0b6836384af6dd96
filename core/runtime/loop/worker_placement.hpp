#pragma once

#include "core/base/clock.hpp"

#include <chrono>
#include <cstddef>
#include <optional>
#include <vector>

namespace pgtorii::runtime {

/// What a thread has done since its last sample.
struct thread_sample {
    struct worker_time {
        int worker = 0;
        clock::duration in_turns{};  ///< Elapsed time, which includes waits for a CPU or the log.
    };
    clock::duration length{};
    clock::duration cpu_time{};
    std::vector<worker_time> workers;  ///< Without those that are still on their way to it.
};

/// Workers that must go to another thread.
struct worker_move {
    std::vector<int> workers;  ///< Empty if all stay.
    int thread = 0;
};

/// Decides which threads run the workers. A thread that wakes for each message costs much more than
/// one that finds several, so the workers share as few threads as can keep up. There are as many
/// threads as workers, and the first begins with all of them. No I/O.
///
/// A full thread passes half of its load to an unused one. Two threads are merged when one could
/// have done the work of both for some time.
class worker_placement {
public:
    /// A thread that has work reports this often.
    static constexpr std::chrono::milliseconds sample_period{100};

    worker_placement(int worker_count, int cpu_count);

    /// The caller must carry out the result.
    [[nodiscard]] worker_move on_sample(int thread, const thread_sample& sample,
                                        clock::time_point now);

private:
    struct thread_state {
        std::size_t worker_count = 0;  // with those on their way to it
        double load = 0;               // it is full at 1
        clock::time_point sampled_at = clock::time_point::min();
        clock::time_point settles_at{};  // until then, `load` may lack workers that have arrived
        clock::duration occupied_for{};  // it has hardly left its turns for this long
        std::optional<clock::time_point> mergeable_since{};
    };

    bool has_unused_cpu() const;
    thread_state* partner_of(const thread_state& own, clock::time_point now);
    worker_move split(thread_state& own, const thread_sample& sample, clock::time_point now);
    worker_move merge(thread_state& own, const thread_sample& sample, clock::time_point now);
    worker_move move(std::vector<int> workers, thread_state& from, thread_state& to,
                     clock::time_point now);

    std::vector<thread_state> threads_;
    int cpu_count_;
    clock::duration merge_delay_;
    std::optional<clock::time_point> merged_at_;  // unless a thread has been split since
    clock::time_point split_at_ = clock::time_point::min();
};

}  // namespace pgtorii::runtime
