#include "core/runtime/loop/side_threads.hpp"

#include <catch2/catch.hpp>

#include <future>
#include <string>
#include <vector>

using pgtorii::runtime::side_threads;

TEST_CASE("Those who have work done take turns")
{
    std::string order;
    std::promise<void> begun;
    std::promise<void> go_on;
    std::promise<void> end;
    side_threads threads{1, 100};
    REQUIRE(threads.run(
        [&] {
            begun.set_value();
            go_on.get_future().wait();
        },
        "greedy"));
    begun.get_future().wait();
    for (int i = 0; i < 5; ++i) REQUIRE(threads.run([&] { order += 'g'; }, "greedy"));
    REQUIRE(threads.run([&] { order += 'o'; }, "other"));
    REQUIRE(threads.run([&] { order += 'e'; }));
    REQUIRE(threads.run([&] { end.set_value(); }, "greedy"));
    go_on.set_value();
    end.get_future().wait();
    CHECK(order == "goegggg");
}

TEST_CASE("One client has no more than half of the threads")
{
    std::promise<void> release;
    const auto gate = release.get_future().share();
    std::promise<void> served;
    side_threads threads{4, 100};
    for (int i = 0; i < 10; ++i) REQUIRE(threads.run([gate] { gate.wait(); }, "greedy"));
    REQUIRE(threads.run([&] { served.set_value(); }, "other"));
    served.get_future().wait();
    release.set_value();
}

TEST_CASE("No more work waits than may, and what has not begun is dropped at the end")
{
    std::promise<void> release;
    int count = 0;
    {
        side_threads threads{1, 2};
        std::promise<void> begun;
        REQUIRE(threads.run([&] {
            begun.set_value();
            release.get_future().wait();
        }));
        begun.get_future().wait();
        CHECK(threads.run([&] { ++count; }));
        CHECK(threads.run([&] { ++count; }));
        CHECK_FALSE(threads.run([&] { ++count; }));
        release.set_value();
    }
    CHECK(count <= 2);
}
