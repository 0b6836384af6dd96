#pragma once

#include <boost/asio/thread_pool.hpp>

#include <cstddef>
#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>

namespace pgtorii::runtime {

/// Threads for what would hold up all sessions of a worker: derivation of keys, PAM, LDAP, names of
/// addresses. Outlives what runs on it, and ends before the workers do.
///
/// Those who have work done take turns, so that one with a thousand wishes holds up nobody else;
/// and none has more than half of the threads.
class side_threads {
public:
    side_threads(std::size_t thread_count, std::size_t waiting_count_max);
    /// Waits for what runs now; what has not begun is dropped.
    ~side_threads();

    /// Nothing runs, and nothing waits: the end will not take long. Any thread.
    bool is_idle() const;

    /// `who`: a client's address, or empty for pgtorii itself. False: too many wait already, and
    /// nothing was taken. Any thread. `work` throws nothing.
    [[nodiscard]] bool run(std::function<void()> work, std::string_view who = {});

private:
    struct line {
        std::deque<std::function<void()>> waiting;
        std::size_t running_count = 0;
    };
    using line_table = std::unordered_map<std::string, line>;

    void serve();
    line_table::iterator next_line();

    const std::size_t running_count_max_;
    const std::size_t waiting_count_max_;
    mutable std::mutex mutex_;  // for what follows
    bool is_ending_ = false;
    std::size_t waiting_count_ = 0;
    line_table lines_;
    std::list<std::string> order_;  // of those who wait; the next first
    boost::asio::thread_pool threads_;
};

}  // namespace pgtorii::runtime
