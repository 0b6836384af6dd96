#include "core/runtime/loop/worker.hpp"

#include "core/runtime/loop/control_groups.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"
#include "core/runtime/loop/worker_count.hpp"
#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <fstream>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace pgtorii::runtime::worker_test {

/// A worker with a socket that the test can make readable.
struct worker_with_socket {
    worker_with_socket()
    {
        std::array<int, 2> ends{};
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
        peer = descriptor{ends[1]};
        REQUIRE(!socket.watch(loop, descriptor{ends[0]}, input, 1, 0));
    }
    void send() const { REQUIRE(::write(peer.get(), "x", 1) == 1); }
    result<std::size_t> receive() { return socket.receive(loop.scratch()); }

    worker loop{0, GENERATE(wait_method::reactor_operation, wait_method::async_wait)};
    event_set input{loop.ready()};
    watched_descriptor socket;
    descriptor peer;
};

static task<> on_each_event(event_set& events, std::function<void()> action)
{
    for (;;) {
        co_await events;
        action();
    }
}

TEST_CASE_METHOD(worker_with_socket,
                 "A post runs before input that arrives later, on a busy worker")
{
    std::string order;
    event_set busy{loop.ready()};
    int round = 0;
    const int posting_round = GENERATE(1, 2, 3);
    auto spinner = on_each_event(busy, [&] {
        busy.yield(1);
        if (++round != posting_round) return;
        std::thread([&] { loop.post([&] { order += "post "; }); }).join();
        send();
    });
    auto reader = on_each_event(input, [&] {
        order += "input";
        spinner = {};
        busy.unlink();
        loop.stop();
    });
    spinner.start();
    reader.start();
    busy.raise(1);
    loop.run();
    CHECK(order == "post input");
}

TEST_CASE_METHOD(worker_with_socket, "Endless posts do not starve a worker's sockets")
{
    int post_count = 0;
    bool has_read = false;
    std::function<void()> again = [&] {
        if (has_read || ++post_count == 1000) return loop.stop();
        loop.post(again);
    };
    auto reader = on_each_event(input, [&] { has_read = true; });
    reader.start();
    loop.post(again);
    send();
    loop.run();
    CHECK(post_count < 10);
}

TEST_CASE_METHOD(worker_with_socket, "A worker's timer follows the earliest deadline")
{
    event_set expiry{loop.ready()};
    deadline late{expiry, 1};
    deadline early{expiry, 2};
    int expiry_count = 0;
    auto reader = on_each_event(input, [&] {
        (void)receive();
        loop.arm(early, std::chrono::milliseconds{2});
    });
    auto waiter = on_each_event(expiry, [&] {
        if (++expiry_count == 3) return loop.stop();
        send();
    });
    reader.start();
    waiter.start();
    loop.arm(late, std::chrono::minutes{1});
    send();
    loop.run();
    CHECK(early.has_passed());
    CHECK(late.is_armed());
}

TEST_CASE_METHOD(worker_with_socket, "A hang-up that arrives with data is noticed")
{
    const bool is_read = GENERATE(true, false);
    bool has_ended = false;
    auto reader = on_each_event(input, [&] {
        has_ended = is_read ? receive().has_error() : socket.has_hung_up();
        if (has_ended) loop.stop();
    });
    event_set expiry{loop.ready()};
    deadline limit{expiry, 1};
    auto waiter = on_each_event(expiry, [&] { loop.stop(); });
    reader.start();
    waiter.start();
    loop.arm(limit, std::chrono::seconds{20});
    send();
    REQUIRE(::shutdown(peer.get(), SHUT_WR) == 0);
    loop.run();
    CHECK(has_ended);
}

TEST_CASE_METHOD(worker_with_socket, "Coroutines that wake each other do not starve the sockets")
{
    event_set ping{loop.ready()};
    event_set pong{loop.ready()};
    int count = 0;
    bool has_read = false;
    auto one = on_each_event(ping, [&] {
        if (++count == 1) send();
        if (has_read || count == 100'000) return loop.stop();
        pong.raise(1);
    });
    auto other = on_each_event(pong, [&] { ping.raise(1); });
    auto reader = on_each_event(input, [&] { has_read = true; });
    for (auto* each : {&one, &other, &reader}) each->start();
    ping.raise(1);
    loop.run();
    CHECK(count < 1000);
}

TEST_CASE_METHOD(worker_with_socket, "A socket moves between running workers without losing input")
{
    constexpr int move_count = 200;
    worker second{1, GENERATE(wait_method::reactor_operation, wait_method::async_wait)};
    event_set second_input{second.ready()};
    std::size_t byte_count = 0;
    // The byte is sent before the old worker lets go, so that its edge is still queued there.
    const auto read_and_move = [&](worker& from, worker& to, event_set& target) {
        std::array<std::byte, 2> room{};
        const auto got = socket.receive(room);
        if (!got || *got == 0) return;
        byte_count += *got;
        if (byte_count >= move_count || ::write(peer.get(), "x", 1) != 1) {
            socket.close();
            to.stop();
            return from.stop();
        }
        socket.pause();
        to.post([&] { (void)socket.resume(to, target, 1, 0); });
    };
    auto here = on_each_event(input, [&] { read_and_move(loop, second, second_input); });
    here.start();
    std::thread other{[&] {
        auto there = on_each_event(second_input, [&] { read_and_move(second, loop, input); });
        there.start();
        second.run();
    }};
    send();
    loop.run();
    other.join();
    CHECK(byte_count == move_count);
}

TEST_CASE("The CPU limit is the lowest quota of the control group and its ancestors")
{
    const test::temporary_directory directory;
    const auto& root = directory.path();
    const auto write = [&](const std::string& name, std::string_view text) {
        std::filesystem::create_directories((root / name).parent_path());
        std::ofstream(root / name) << text << '\n';
    };
    CHECK(!cgroup_cpu_limit(root));

    SECTION("version 2")
    {
        write("proc/self/mountinfo", "35 24 0:30 / /cg rw shared:9 - cgroup2 cgroup2 rw");
        write("proc/self/cgroup", "0::/pod/a:b");
        for (const auto* const none : {"max 100000", "", "100000 0", "100000"}) {
            write("cg/pod/a:b/cpu.max", none);
            CHECK(!cgroup_cpu_limit(root));
        }
        write("cg/cpu.max", "800000 100000");
        CHECK(cgroup_cpu_limit(root) == 8);
        write("cg/pod/a:b/cpu.max", "250000 100000");
        CHECK(cgroup_cpu_limit(root) == 3);
        write("cg/pod/cpu.max", "10000 100000");
        CHECK(cgroup_cpu_limit(root) == 1);
        write("proc/self/cgroup", "0::/");
        CHECK(cgroup_cpu_limit(root) == 8);
    }
    SECTION("the memory limit is found in the same way")
    {
        write("proc/self/mountinfo", "35 24 0:30 / /cg rw - cgroup2 cgroup2 rw\n"
                                     "36 24 0:31 / /old rw - cgroup cgroup rw,memory");
        write("proc/self/cgroup", "4:memory:/a\n0::/pod/a");
        write("cg/pod/a/memory.max", "max");
        CHECK(!cgroup_memory_limit(root));
        write("cg/pod/memory.max", "8589934592");
        CHECK(cgroup_memory_limit(root) == 8589934592);
        write("old/a/memory.limit_in_bytes", "536870912");
        CHECK(cgroup_memory_limit(root) == 536870912);
    }
    SECTION("version 1, of which a container sees only its own group")
    {
        write("proc/self/mountinfo",
              "38 36 0:34 / /cg/cpuset rw - cgroup cgroup rw,cpuset\n"
              "37 36 0:33 /docker/1f /cg/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct");
        write("proc/self/cgroup", "3:cpuset:/\n2:cpu,cpuacct:/docker/1f\n0::/");
        write("cg/cpu,cpuacct/cpu.cfs_period_us", "50000");
        write("cg/cpu,cpuacct/cpu.cfs_quota_us", "-1");
        CHECK(!cgroup_cpu_limit(root));
        write("cg/cpu,cpuacct/cpu.cfs_quota_us", "200000");
        CHECK(cgroup_cpu_limit(root) == 4);
        write("proc/self/cgroup", "2:cpu,cpuacct:/docker/2e");
        CHECK(!cgroup_cpu_limit(root));
    }
}

}  // namespace pgtorii::runtime::worker_test
