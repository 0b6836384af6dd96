#include "core/runtime/errand.hpp"

#include "core/runtime/task_group.hpp"

#include <catch2/catch.hpp>

#include <future>
#include <memory>
#include <string>

using namespace pgtorii;
using runtime::awaitable;
using runtime::errand;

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

TEST_CASE("An errand gives its value to who waits for it")
{
    run([](runtime::executor home) -> awaitable<> {
        errand<std::string> made{home, [] { return std::string{"done"}; }};
        while (!made.is_over()) co_await made.wait(clock::time_point::max());
        CHECK(made.take() == "done");
    });
}

TEST_CASE("An errand that hangs holds up no other one, no waiter and no end")
{
    std::promise<void> release;
    const auto is_released = std::make_shared<std::shared_future<void>>(release.get_future());
    // NOLINTNEXTLINE: run() keeps it to its end
    run([is_released](runtime::executor home) -> awaitable<> {
        errand<int> hanging{home, [is_released] {
                                is_released->wait();
                                return 1;
                            }};
        errand<int> other{home, [] { return 2; }};
        while (!other.is_over()) co_await other.wait(clock::time_point::max());
        CHECK(other.take() == 2);
        co_await hanging.wait(clock::now() + std::chrono::milliseconds(1));
        CHECK_FALSE(hanging.is_over());
    });
    // Its io_context is gone; what it delivers now reaches nobody.
    release.set_value();
}
