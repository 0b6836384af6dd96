#include "core/runtime/loop/worker.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>

namespace pgtorii::runtime {

worker::worker(int index, event_loop& host, wait_method method)
    : index_(index),
      method_(method),
      host_(&host),
      timer_(host.context()),
      scratch_(scratch_bytes)
{
}

worker::worker(int index, wait_method method)
    : index_(index),
      method_(method),
      own_loop_(std::make_unique<event_loop>()),
      host_(own_loop_.get()),
      timer_(host_->context()),
      scratch_(scratch_bytes)
{
}

void worker::start()
{
    follows_clock_ = true;
    post([] {});  // for what was raised or armed beforehand
}

void worker::post(std::move_only_function<void()> function)
{
    const std::lock_guard guard{mutex_};
    posts_.push_back(std::move(function));
    boost::asio::post(host_->context(), [this, moves = move_count_.load()] {
        if (moves == move_count_) run_next_post();
    });
}

void worker::run_next_post()
{
    std::unique_lock lock{mutex_};
    auto next = std::move(posts_.front());
    posts_.pop_front();
    lock.unlock();
    take_turn(next);
}

void worker::move_to(event_loop& next)
{
    for (auto& each : sockets_) each.end_watch();
    timer_.reset();
    const std::lock_guard guard{mutex_};
    host_ = &next;
    ++move_count_;
    boost::asio::post(next.context(), [this, count = posts_.size()] { arrive(count); });
}

/// The handlers of later posts are queued behind this one, and so are the sockets' events.
void worker::arrive(std::size_t post_count)
{
    timer_.emplace(host_->context());
    timer_due_ = clock::time_point::max();
    take_turn([this] { watch_sockets(); });
    for (std::size_t done = 0; done < post_count; ++done) run_next_post();
}

/// The kernel may lack the memory for a watch. Its socket then waits for the next attempt.
void worker::watch_sockets()
{
    constexpr std::chrono::milliseconds retry_pause{100};
    watch_retry_at_ = clock::time_point::max();
    for (auto& each : sockets_) {
        if (each.begin_watch()) watch_retry_at_ = now_ + retry_pause;
    }
}

void worker::run()
{
    auto& context = host_->context();
    const auto keep_running = boost::asio::make_work_guard(context);
    start();
    context.run();
}

void worker::stop()
{
    post([this] { host_->context().stop(); });
}

void worker::poll()
{
    auto& context = host_->context();
    finish_turn();
    do {
        context.restart();
        context.poll();
        take_turn([this] { hang_ups_.run(now_); });
        context.restart();
    } while (context.poll() > 0);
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
    if (!host_->awaits_review()) return;
    const auto end = clock::now();
    time_in_turns_ += end - now_;
    host_->note_turn_end(end);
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
    const auto due = std::min(
        {deadlines_.next().value_or(clock::time_point::max()), hang_ups_.due(), watch_retry_at_});
    if (due >= timer_due_) return;
    timer_due_ = due;
    timer_->expires_at(due);
    timer_->async_wait([this, moves = move_count_.load()](const error_code& failure) {
        if (failure || moves != move_count_) return;  // it has been set again
        take_turn([this] {
            timer_due_ = clock::time_point::max();
            deadlines_.expire(now_);
            if (hang_ups_.due() <= now_) hang_ups_.run(now_);
            if (watch_retry_at_ <= now_) watch_sockets();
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
