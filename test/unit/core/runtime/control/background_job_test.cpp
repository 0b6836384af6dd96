#include "core/runtime/control/background_job.hpp"

#include "core/runtime/control/task_group.hpp"

#include <catch2/catch.hpp>

#include <future>
#include <memory>
#include <string>

using namespace pgtorii;
using runtime::awaitable;
using runtime::background_job;

namespace {

/// Runs a coroutine to its end.
template <class Function>
void run(Function function)
{
    boost::asio::io_context control{1};
    runtime::task_group tasks{control.get_executor()};
    tasks.spawn([&]() -> awaitable<> { return function(control.get_executor()); });
    control.run();
    CHECK(tasks.failure_count() == 0);
}

}  // namespace

TEST_CASE("A background job returns its value to the waiter")
{
    run([](runtime::executor owner) -> awaitable<> {
        background_job<std::string> job{owner, [] { return std::string{"done"}; }};
        while (!job.is_over()) co_await job.wait(clock::time_point::max());
        CHECK(job.take() == "done");
    });
}

TEST_CASE("A background job that hangs blocks no other job, no waiter and no shutdown")
{
    std::promise<void> release;
    const auto is_released = std::make_shared<std::shared_future<void>>(release.get_future());
    // NOLINTNEXTLINE: run() keeps the closure alive
    run([is_released](runtime::executor owner) -> awaitable<> {
        background_job<int> hanging{owner, [is_released] {
                                        is_released->wait();
                                        return 1;
                                    }};
        background_job<int> other{owner, [] { return 2; }};
        while (!other.is_over()) co_await other.wait(clock::time_point::max());
        CHECK(other.take() == 2);
        co_await hanging.wait(clock::now() + std::chrono::milliseconds(1));
        CHECK_FALSE(hanging.is_over());
    });
    // The job's io_context is destroyed, so its result is discarded.
    release.set_value();
}
