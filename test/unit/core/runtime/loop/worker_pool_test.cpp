#include "core/runtime/loop/worker_pool.hpp"

#include "core/runtime/loop/task.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <atomic>
#include <future>
#include <set>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace pgtorii::runtime::worker_pool_test {

using namespace std::chrono_literals;

static task<> on_each_event(event_set& events, std::function<void()> action)
{
    for (;;) {
        co_await events;
        action();
    }
}

/// A worker with a socket, and two event loops that the test runs in turn.
struct two_loops {
    two_loops()
    {
        std::array<int, 2> ends{};
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
        peer = descriptor{ends[1]};
        REQUIRE(!socket.watch(moved, descriptor{ends[0]}, events, in, out));
        moved.start();
        run_ready(first);
    }
    static void run_ready(event_loop& loop)
    {
        loop.context().restart();
        loop.context().poll();
    }
    void send() const { REQUIRE(::write(peer.get(), "x", 1) == 1); }

    static constexpr std::uint32_t in = 1;
    static constexpr std::uint32_t out = 2;
    event_loop first;
    event_loop second;
    worker moved{0, first, GENERATE(wait_method::reactor_operation, wait_method::async_wait)};
    event_set events{moved.ready()};
    watched_descriptor socket;
    descriptor peer;
};

TEST_CASE_METHOD(two_loops, "A worker that has moved runs its posts in order, before later input")
{
    std::string order;
    auto reader = on_each_event(events, [&] { order += "input"; });
    reader.start();
    moved.post([&] { order += "1 "; });
    moved.post([&] { order += "2 "; });
    moved.move_to(second);
    moved.post([&] { order += "3 "; });
    send();
    run_ready(first);
    CHECK(order.empty());
    run_ready(second);
    CHECK(order == "1 2 3 input");
}

TEST_CASE_METHOD(two_loops, "A move neither loses nor invents the events of a socket")
{
    std::uint32_t expected = 0;
    SECTION("nothing happens") {}
    SECTION("input has arrived before")
    {
        send();
        expected = in;
    }
    SECTION("a full socket is emptied")
    {
        while (socket.is_writable()) REQUIRE(socket.send(moved.scratch()));
        while (::read(peer.get(), moved.scratch().data(), moved.scratch().size()) > 0) {
        }
        expected = out;
    }
    moved.move_to(second);
    run_ready(first);
    CHECK(events.pending() == 0);
    run_ready(second);
    CHECK(events.pending() == expected);
}

TEST_CASE_METHOD(two_loops, "A deadline passes on the event loop to which its worker has moved")
{
    deadline limit{events, 4};
    moved.take_turn([&] { moved.arm(limit, 1ms); });
    // The timer expires on the first loop, which has yet to run its handler at the move.
    boost::asio::steady_timer earlier{first.context(), clock::time_point{}};
    earlier.async_wait([&](const error_code&) { moved.move_to(second); });
    std::this_thread::sleep_for(5ms);
    first.context().restart();
    first.context().run_one();
    first.context().poll();
    CHECK(!limit.has_passed());
    while (!limit.has_passed()) REQUIRE(second.context().run_one_for(20s) == 1);
}

static std::thread::id thread_of(worker& which)
{
    std::promise<std::thread::id> answer;
    auto awaited = answer.get_future();
    which.post(
        [told = std::move(answer)]() mutable { told.set_value(std::this_thread::get_id()); });
    return awaited.get();
}

TEST_CASE("Workers begin on one thread, and get their own when they are busy")
{
    worker_pool pool{2, placement_rule::by_load};
    const std::function<void(worker&)> spin = [&spin](worker& home) {
        for (const auto end = clock::now() + 1ms; clock::now() < end;) {
        }
        home.post([&] { spin(home); });
    };
    const auto share_thread = [&pool] { return thread_of(pool.at(0)) == thread_of(pool.at(1)); };
    pool.start();
    CHECK(share_thread());
    for (const int index : {0, 1}) spin(pool.at(index));
    for (const auto end = clock::now() + 60s; share_thread() && clock::now() < end;)
        std::this_thread::sleep_for(10ms);
    CHECK(!share_thread());
    pool.join();
}

TEST_CASE("Workers that keep changing threads run all posts in order, and one at a time")
{
    struct record {
        int next = 0;
        bool is_in_order = true;
        std::set<std::thread::id> threads;
    };
    std::array<record, 3> records;
    worker_pool pool{3, placement_rule::restless};
    pool.start();
    int count = 0;
    for (int round = 0; round < 100; ++round, std::this_thread::sleep_for(1ms)) {
        for (const int last = count + 50; count < last; ++count) {
            for (int index = 0; auto& own : records) {
                pool.at(index++).post([&own, count] {
                    own.is_in_order &= own.next++ == count;
                    own.threads.insert(std::this_thread::get_id());
                });
            }
        }
        (void)thread_of(pool.at(round % 3));
    }
    pool.join();
    for (const auto& each : records) {
        CHECK(each.next == count);
        CHECK(each.is_in_order);
        CHECK(each.threads.size() > 1);
    }
}

}  // namespace pgtorii::runtime::worker_pool_test
