#include "core/runtime/worker.hpp"

#include <chrono>

namespace pgtorii::runtime {

worker::worker(int index)
    : index_(index),
      readiness_wait_(context_, readiness_.fd()),
      scratch_(scratch_bytes)
{
}

worker::~worker()
{
    readiness_wait_.release();  // readiness_ closes the descriptor
}

void worker::drain_ready()
{
    // Those that are ready now: who becomes ready meanwhile, by yielding for one, has its turn
    // after the next look at the sockets.
    ready_list now_ready;
    now_ready.splice(now_ready.end(), ready_);
    while (!now_ready.empty()) {
        auto& front = now_ready.front();
        now_ready.pop_front();
        front.resume();
    }
    while (!deferred_.empty()) {
        const auto last = std::move(deferred_.back());
        deferred_.pop_back();
        last();
    }
}

void worker::resume_sessions()
{
    now_ = clock::now();
    deadlines_.expire(now_);
    drain_ready();
}

void worker::run_rounds()
{
    if (state_ != state::running) return;
    for (int round = 0; round < round_count_max; ++round) {
        const int event_count = readiness_.wait(0);
        if (post_count_.load(std::memory_order_acquire) > 0) return resume_after_posts();
        resume_sessions();
        // After a single event, another round would usually be a system call in vain.
        if (event_count < 2 && ready_.empty()) break;
    }
    await_work();
}

void worker::resume_after_posts()
{
    if (state_ != state::running) return;
    state_ = state::behind_posts;
    boost::asio::post(context_, [this] {
        if (state_ == state::stopped) return;
        state_ = state::running;
        resume_sessions();
        run_rounds();
    });
}

void worker::begin_post()
{
    post_count_.fetch_sub(1, std::memory_order_relaxed);
    if (state_ != state::stopped) now_ = clock::now();
    resume_after_posts();
}

void worker::await_work()
{
    if (!ready_.empty()) return resume_after_posts();
    if (!std::exchange(awaits_readiness_, true)) {
        readiness_wait_.async_wait(asio_descriptor::wait_read, [this](error_code) {
            awaits_readiness_ = false;
            run_rounds();
        });
    }
    // A timer that is set too early stays, because deadlines move with every request.
    const auto next = deadlines_.next();
    if (!next) return;
    const clock::time_point due = std::chrono::ceil<std::chrono::milliseconds>(*next);
    if (due >= timer_due_) return;
    timer_due_ = due;
    timer_.expires_at(due);
    timer_.async_wait([this](error_code canceled) {
        if (canceled) return;
        timer_due_ = clock::time_point::max();
        run_rounds();
    });
}

void worker::run()
{
    await_work();
    context_.run();
    // What was posted last (sessions handing back what they hold) still runs.
    state_ = state::stopped;
    context_.restart();
    context_.poll();
    context_.stop();
    while (!ready_.empty() || !deferred_.empty()) drain_ready();
}

std::unique_ptr<std::byte[]> worker::borrow_buffer()
{
    if (spare_buffers_.empty()) return std::make_unique_for_overwrite<std::byte[]>(buffer_bytes);
    auto buffer = std::move(spare_buffers_.back());
    spare_buffers_.pop_back();
    return buffer;
}

void worker::return_buffer(std::unique_ptr<std::byte[]> buffer)
{
    if (buffer && spare_buffers_.size() < spare_buffer_count_max) {
        spare_buffers_.push_back(std::move(buffer));
    }
}

}  // namespace pgtorii::runtime
