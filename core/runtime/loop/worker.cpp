#include "core/runtime/loop/worker.hpp"

#include <boost/asio/executor_work_guard.hpp>

#include <algorithm>

namespace pgtorii::runtime {

worker::worker(int index, wait_method method)
    : index_(index),
      method_(method),
      scratch_(scratch_bytes)
{
}

void worker::run()
{
    follows_clock_ = true;
    const auto keep_running = boost::asio::make_work_guard(context_);
    post([] {});  // for what was raised or armed beforehand
    context_.run();
}

void worker::stop()
{
    post([this] { context_.stop(); });
}

void worker::poll()
{
    finish_turn();
    do {
        context_.restart();
        context_.poll();
        take_turn([this] { hang_ups_.run(now_); });
        context_.restart();
    } while (context_.poll() > 0);
}

void worker::poll_at(clock::time_point now)
{
    now_ = now;
    deadlines_.expire(now);
    poll();
}

/// A post costs an epoll_wait, so only coroutines that yield, or that exceed the turn's share, need
/// one.
void worker::finish_turn()
{
    constexpr int resumption_count_max = 64;
    for (int count = 0; !ready_.empty(); ++count) {
        auto& next = ready_.front();
        ready_.pop_front();
        if (next.end_yield() || count >= resumption_count_max)
            postponed_.push_back(next);
        else
            next.resume();
    }
    while (!deferred_.empty()) {
        const auto last = std::move(deferred_.back());
        deferred_.pop_back();
        last();
    }
    postponed_.splice(postponed_.end(), ready_);
    if (!postponed_.empty() && !std::exchange(is_resumption_posted_, true))
        post([this] { resume_postponed(); });
    if (follows_clock_) set_timer();
}

void worker::resume_postponed()
{
    is_resumption_posted_ = false;
    ready_list due;
    due.swap(postponed_);
    while (!due.empty()) {
        auto& next = due.front();
        due.pop_front();
        next.resume();
    }
}

/// Most deadlines are disarmed before they pass. The timer is left to expire then, since setting it
/// takes a system call.
void worker::set_timer()
{
    const auto due =
        std::min(deadlines_.next().value_or(clock::time_point::max()), hang_ups_.due());
    if (due >= timer_due_) return;
    timer_due_ = due;
    timer_.expires_at(due);
    timer_.async_wait([this](const error_code& failure) {
        if (failure) return;  // it has been set again
        take_turn([this] {
            timer_due_ = clock::time_point::max();
            deadlines_.expire(now_);
            if (hang_ups_.due() <= now_) hang_ups_.run(now_);
        });
    });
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
