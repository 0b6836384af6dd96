#pragma once

#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/hang_up_check.hpp"
#include "core/runtime/loop/socket_watch.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <array>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace pgtorii::runtime {

/// One thread of the io_context pool. Its io_context has the thread's only epoll set, queue and
/// timer. Each handler is a *turn*: it raises events, and then resumes the coroutines that wait for
/// them. The worker also has the buffers that sessions at work borrow. Everything but post() and
/// stop() is for the thread that runs it.
class worker {
public:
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
    template <class Function>
    void post(Function function)
    {
        boost::asio::post(context_,
                          [this, posted = std::move(function)]() mutable { take_turn(posted); });
    }

    /// For the handlers of this worker's io_context: calls `action`, and then resumes the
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
        return socket_watch::start(context_, method_, fd, told);
    }
    void check_for_hang_up(hang_up_check::socket& socket) { hang_ups_.add(socket, now_); }

    /// Runs `function` at the end of this turn: for what must outlive the coroutine
    /// that asks for it.
    template <class Function>
    void defer(Function function)
    {
        deferred_.emplace_back(std::move(function));
    }

    /// Runs the io_context until stop().
    void run();
    /// Ends run() when all that was posted before has run.
    void stop();
    /// Instead of run(), for tests: handles all that has happened, and returns. Time stands still.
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

    int index_;
    wait_method method_;
    // Other threads only post, so the sockets' operations need no lock.
    boost::asio::io_context context_{BOOST_ASIO_CONCURRENCY_HINT_UNSAFE_IO};
    boost::asio::steady_timer timer_{context_};  // for the earliest deadline or hang-up check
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
