#pragma once

#include "core/runtime/deadlines.hpp"
#include "core/runtime/event_set.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/readiness.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <boost/asio/post.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace pgtorii::runtime {

/// One thread of the pool. It runs an io_context, which awaits the worker's epoll set as one
/// descriptor, a timer for the earliest deadline, and what other threads post. It also has the
/// buffers that busy sessions borrow. Only `post` and `stop` are for other threads.
class worker {
public:
    explicit worker(int index);
    ~worker();

    int index() const { return index_; }
    readiness& source() { return readiness_; }
    ready_list& ready() { return ready_; }
    runtime::deadlines& deadlines() { return deadlines_; }

    /// The time of the present turn of the loop: read once a turn, not once a deadline.
    clock::time_point now() const { return now_; }
    void arm(deadline& which, clock::duration length) { deadlines_.arm(which, length, now_); }

    /// Runs `function` on this worker. From any thread; also before run() and after it, when it is
    /// dropped unrun. It runs before any session is resumed for input that arrives later, so that a
    /// client which has learned of a reload or a failover is served accordingly.
    template <class Function>
    void post(Function function)
    {
        post_count_.fetch_add(1, std::memory_order_release);
        boost::asio::post(context_, [this, posted = std::move(function)]() mutable {
            begin_post();
            posted();
        });
    }

    /// Runs `function` at the end of this turn of the loop: for what must outlive the coroutine
    /// that asks for it.
    template <class Function>
    void defer(Function function)
    {
        deferred_.emplace_back(std::move(function));
    }

    /// The loop. Ends after stop().
    void run();
    /// From any thread.
    void stop() { context_.stop(); }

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
    /// Rounds of polling and resuming before the io_context regains control.
    static constexpr int round_count_max = 64;

    using asio_descriptor = boost::asio::posix::basic_stream_descriptor<executor>;
    enum class state : std::uint8_t {
        running,
        behind_posts,  ///< The next round is in the io_context's queue, and no other may begin.
        stopped,
    };

    void run_rounds();
    void resume_sessions();
    void drain_ready();
    void begin_post();
    void resume_after_posts();
    void await_work();

    int index_;
    boost::asio::io_context context_{BOOST_ASIO_CONCURRENCY_HINT_UNSAFE_IO};  // posts are safe
    readiness readiness_;
    asio_descriptor readiness_wait_;
    timer timer_{context_};
    clock::time_point timer_due_ = clock::time_point::max();
    bool awaits_readiness_ = false;
    state state_ = state::running;
    std::atomic<std::size_t> post_count_{0};  // posted, and not yet begun
    ready_list ready_;
    runtime::deadlines deadlines_;
    clock::time_point now_ = clock::now();
    std::vector<std::function<void()>> deferred_;
    std::vector<std::byte> scratch_;
    std::vector<std::unique_ptr<std::byte[]>> spare_buffers_;
};

}  // namespace pgtorii::runtime
