#pragma once

#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_loop.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/hang_up_check.hpp"
#include "core/runtime/loop/socket_watch.hpp"

#include <boost/asio/steady_timer.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace pgtorii::runtime {

/// Runs coroutines with their sockets and deadlines, on one event_loop at a time. Each handler is a
/// *turn*: it raises events, and then resumes the coroutines that wait for them. The worker also
/// has the buffers that sessions at work borrow. Everything but post() and stop() is for the thread
/// that runs it. That may be another thread in the next turn.
class worker {
public:
    /// The worker must be destroyed before any event loop that has run it.
    worker(int index, event_loop& host, wait_method method = default_wait_method());
    /// For tests: a worker with an event loop of its own.
    explicit worker(int index, wait_method method = default_wait_method());

    int index() const { return index_; }
    ready_list& ready() { return ready_; }
    runtime::deadlines& deadlines() { return deadlines_; }

    /// The time of the present turn: read once a turn, not once a deadline.
    clock::time_point now() const { return now_; }
    void arm(deadline& which, clock::duration length) { deadlines_.arm(which, length, now_); }

    /// Runs `function` on this worker. From any thread; also before run() and after it, when it is
    /// dropped unrun. It runs before any session is resumed for input that arrives later, so that a
    /// client which has learned of a reload or a failover is served accordingly.
    void post(std::move_only_function<void()> function);

    /// For the handlers of this worker's event loop: calls `action`, and then resumes the
    /// coroutines that have become ready.
    template <class Action>
    void take_turn(Action&& action)
    {
        if (follows_clock_) now_ = clock::now();
        std::forward<Action>(action)();
        finish_turn();
    }

    // For watched_descriptor.
    result<socket_watch::handle> watch(int fd, socket_watch::listener& told)
    {
        return socket_watch::start(host_->context(), method_, fd, told);
    }
    /// The socket leaves by unlink() or its destruction.
    void add(movable_socket& socket) { sockets_.push_back(socket); }
    void check_for_hang_up(hang_up_check::socket& socket) { hang_ups_.add(socket, now_); }

    /// Runs `function` at the end of this turn: for what must outlive the coroutine
    /// that asks for it.
    template <class Function>
    void defer(Function function)
    {
        deferred_.emplace_back(std::move(function));
    }

    // For worker_pool.
    /// Must be called before the event loop runs.
    void start();
    /// Continues on another event loop, with all sockets, deadlines and posts. Must be called
    /// outside a turn. From then on, the worker belongs to the other thread.
    void move_to(event_loop& next);
    /// Returns the time since the last call, as far as an event loop has awaited a review.
    clock::duration take_time_in_turns() { return std::exchange(time_in_turns_, {}); }

    /// For tests: runs the event loop until stop().
    void run();
    /// Ends run() when all that was posted before has run.
    void stop();
    /// Instead of run(): handles all that has happened, and returns. Time stands still.
    void poll();
    /// The same at another time, by which deadlines may have passed.
    void poll_at(clock::time_point now);

    /// Scratch memory for one call (read, scan, forward): never kept across a wait.
    std::span<std::byte> scratch() { return scratch_; }
    static constexpr std::size_t scratch_bytes = 64 * 1024;

    /// A buffer that a session keeps while it has bytes of an unfinished message, and gives back
    /// when idle.
    static constexpr std::size_t buffer_bytes = 16 * 1024;
    std::unique_ptr<std::byte[]> borrow_buffer();
    void return_buffer(std::unique_ptr<std::byte[]> buffer);

private:
    static constexpr std::size_t spare_buffer_count_max = 64;

    void finish_turn();
    void resume_postponed();
    void set_timer();
    void run_next_post();
    void arrive(std::size_t post_count);
    void watch_sockets();

    int index_;
    wait_method method_;
    std::unique_ptr<event_loop> own_loop_;  // null unless a test runs the worker
    std::mutex mutex_;                      // for posts_, and for changes of the next two
    event_loop* host_;
    // A handler that was queued before the last move must leave the worker alone.
    std::atomic<std::uint64_t> move_count_{0};
    // The event loop has only one handler for each, so that they keep their order in a move.
    std::deque<std::move_only_function<void()>> posts_;
    movable_socket::list sockets_;
    clock::time_point watch_retry_at_ = clock::time_point::max();
    clock::duration time_in_turns_{};
    // For the earliest deadline, hang-up check or retry. Empty during a move.
    std::optional<boost::asio::steady_timer> timer_;
    clock::time_point timer_due_ = clock::time_point::max();
    bool follows_clock_ = false;
    ready_list ready_;
    ready_list postponed_;  // they are resumed after the next look at the sockets
    bool is_resumption_posted_ = false;
    hang_up_check hang_ups_;
    runtime::deadlines deadlines_;
    clock::time_point now_ = clock::now();
    std::vector<std::function<void()>> deferred_;
    std::vector<std::byte> scratch_;
    std::vector<std::unique_ptr<std::byte[]>> spare_buffers_;
};

}  // namespace pgtorii::runtime
