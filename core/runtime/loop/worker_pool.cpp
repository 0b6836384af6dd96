#include "core/runtime/loop/worker_pool.hpp"

#include "core/runtime/loop/frame_store.hpp"
#include "core/runtime/loop/worker_count.hpp"

#include <boost/asio/executor_work_guard.hpp>

#include <cstdlib>
#include <ctime>
#include <latch>
#include <string_view>

namespace pgtorii::runtime {

namespace {

constexpr std::chrono::milliseconds restless_period{3};

clock::duration thread_cpu_time()
{
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
}

}  // namespace

placement_rule default_placement_rule()
{
    const char* const text = std::getenv("PGTORII_TEST_PLACEMENT");
    const std::string_view name = text ? text : "";
    if (name == "apart") return placement_rule::apart;
    return name == "restless" ? placement_rule::restless : placement_rule::by_load;
}

worker_pool::worker_pool(int count, placement_rule rule, wait_method method)
    : rule_(count == 1 ? placement_rule::apart : rule),
      placement_(count, usable_cpu_count()),
      states_(static_cast<std::size_t>(count))
{
    for (int index = 0; index < count; ++index) {
        auto& host = thread_at(rule_ == placement_rule::apart ? index : 0);
        host.workers.push_back(&workers_.emplace_back(index, host.loop, method));
    }
}

void worker_pool::start()
{
    for (auto& each : workers_) each.start();
    for (int index = 0; std::cmp_less(index, states_.size()); ++index) {
        threads_.emplace_back([this, index] {
            auto& context = thread_at(index).loop.context();
            const auto keep_running = boost::asio::make_work_guard(context);
            if (rule_ != placement_rule::apart) begin_sample(index);
            context.run();
        });
    }
}

void worker_pool::join()
{
    std::latch reached{std::ssize(workers_)};
    for (auto& each : workers_) each.post([&reached] { reached.count_down(); });
    reached.wait();
    for (auto& each : states_) each.loop.context().stop();
    for (auto& each : threads_) each.join();
}

void worker_pool::begin_sample(int thread)
{
    auto& own = thread_at(thread);
    for (auto* const each : own.workers) (void)each->take_time_in_turns();
    own.sample_began = clock::now();
    own.cpu_time_before = thread_cpu_time();
    const auto period =
        rule_ == placement_rule::restless ? restless_period : worker_placement::sample_period;
    own.loop.review_after(own.sample_began + period, [this, thread] { review(thread); });
}

thread_sample worker_pool::take_sample(int thread)
{
    auto& own = thread_at(thread);
    thread_sample sample{.length = clock::now() - own.sample_began,
                         .cpu_time = thread_cpu_time() - own.cpu_time_before,
                         .workers = {}};
    for (auto* const each : own.workers)
        sample.workers.push_back({each->index(), each->take_time_in_turns()});
    return sample;
}

void worker_pool::review(int thread)
{
    const auto sample = take_sample(thread);
    if (rule_ == placement_rule::restless) {
        const auto count = static_cast<int>(states_.size());
        for (const auto& each : sample.workers) {
            const int next = (thread + 1 + each.worker % (count - 1)) % count;
            move(thread, {.workers = {each.worker}, .thread = next});
        }
    } else {
        std::unique_lock lock{mutex_};
        const auto order = placement_.on_sample(thread, sample, clock::now());
        lock.unlock();
        move(thread, order);
    }
    begin_sample(thread);
}

/// Both threads begin a new sample afterward, so that the move itself does not count as load.
void worker_pool::move(int thread, const worker_move& order)
{
    auto& target = thread_at(order.thread);
    for (const int index : order.workers) {
        auto& moved = at(index);
        std::erase(thread_at(thread).workers, &moved);
        moved.move_to(target.loop);
        boost::asio::post(target.loop.context(), [this, &moved, there = order.thread] {
            thread_at(there).workers.push_back(&moved);
            begin_sample(there);
        });
    }
    if (thread_at(thread).workers.empty()) frame_store::clear();
}

}  // namespace pgtorii::runtime
