#include "core/runtime/loop/worker_placement.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <set>
#include <vector>

namespace pgtorii::runtime::worker_placement_test {

using namespace std::chrono_literals;

/// Threads that report to a worker_placement and obey it, by a virtual clock.
struct model {
    explicit model(int workers, int cpus = 8)
        : placement(workers, cpus),
          demand(static_cast<std::size_t>(workers)),
          thread_of(static_cast<std::size_t>(workers))
    {
    }

    /// Divides a demand for so many CPUs evenly among the workers.
    void ask_for(double cpus)
    {
        std::ranges::fill(demand, cpus / static_cast<double>(demand.size()));
    }
    void run_for(clock::duration length)
    {
        for (const auto end = clock::now() + length; clock::now() < end;) {
            time.advance(worker_placement::sample_period);
            const auto before = thread_of;
            for (const int thread : std::set<int>{before.begin(), before.end()})
                report(thread, before);
        }
    }
    /// Workers that have arrived in this period are still on their way.
    void report(int thread, const std::vector<int>& hosts)
    {
        const auto part = [](double share) {
            return std::chrono::duration_cast<clock::duration>(share *
                                                               worker_placement::sample_period);
        };
        double wanted = 0;
        for (std::size_t i = 0; i < hosts.size(); ++i) wanted += hosts[i] == thread ? demand[i] : 0;
        if (wanted == 0) return;
        const double used = std::min(wanted, cpu_share_max);
        thread_sample sample{.length = part(1), .cpu_time = part(used), .workers = {}};
        for (std::size_t i = 0; i < hosts.size(); ++i) {
            if (hosts[i] != thread) continue;
            const double share = demand[i] / wanted * used / cpu_share_max;
            sample.workers.push_back({static_cast<int>(i), part(0.95 * share)});
        }
        const auto order = placement.on_sample(thread, sample, clock::now());
        for (const int each : order.workers) {
            auto& host = thread_of.at(static_cast<std::size_t>(each));
            REQUIRE(host == thread);
            host = order.thread;
        }
        if (!order.workers.empty()) ++move_count;
    }
    std::size_t thread_count() const
    {
        return std::set<int>{thread_of.begin(), thread_of.end()}.size();
    }

    virtual_clock time;
    worker_placement placement;
    std::vector<double> demand;  // in CPUs, by worker
    std::vector<int> thread_of;
    double cpu_share_max = 1;  // what the kernel grants a thread
    int move_count = 0;
};

TEST_CASE("Workers share one thread while it keeps up")
{
    model site{8};
    site.ask_for(GENERATE(0.01, 0.4, 0.75));
    site.run_for(1min);
    CHECK(site.move_count == 0);
}

TEST_CASE("A saturating load doubles its threads in each period, until each worker has one")
{
    const int count = GENERATE(2, 3, 8, 64);
    model site{count, count};
    site.ask_for(0.01);
    site.run_for(10s);
    site.ask_for(count);
    for (int expected = 2; expected < 2 * count; expected *= 2) {
        site.run_for(worker_placement::sample_period);
        CHECK(std::cmp_equal(site.thread_count(), std::min(expected, count)));
    }
    site.run_for(1min);
    CHECK(site.move_count == count - 1);

    site.ask_for(0.3);
    site.run_for(10s);
    CHECK(site.thread_count() == 1);
}

TEST_CASE("A steady load comes to rest on threads that are not full")
{
    model site{16, 16};
    site.ask_for(GENERATE(0.0, 16.0));
    site.run_for(1s);
    const double cpus = GENERATE(range(0.1, 12.0, 0.17));
    site.ask_for(cpus);
    site.run_for(20s);
    const int settled = site.move_count;
    site.run_for(2min);
    CHECK(site.move_count == settled);
    CHECK(static_cast<double>(site.thread_count()) >= cpus / 0.8);
    CHECK(static_cast<double>(site.thread_count()) <= 1 + 3 * cpus);
}

TEST_CASE("The other workers leave one that takes a whole thread")
{
    model site{8};
    site.ask_for(0.08);
    site.demand[5] = 1;
    site.run_for(1min);
    CHECK(site.thread_of == std::vector{1, 1, 1, 1, 1, 0, 1, 1});
    CHECK(site.move_count == 1);
}

TEST_CASE("Bursts of load do not move the workers back and forth")
{
    model site{2};
    const auto run_bursts = [&site] {
        for (int burst = 0; burst < 100; ++burst) {
            site.ask_for(2);
            site.run_for(1s);
            CHECK(site.thread_count() == 2);
            site.ask_for(0.1);
            site.run_for(5s);
        }
    };
    run_bursts();
    CHECK(site.move_count < 10);

    // A single burst much later is forgotten as quickly as the first.
    site.run_for(1min);
    site.ask_for(2);
    site.run_for(1s);
    site.ask_for(0.1);
    site.run_for(2s);
    CHECK(site.thread_count() == 1);
}

TEST_CASE("A thread that gets little CPU time is split while there are unused CPUs")
{
    model site{8, 4};
    site.cpu_share_max = 0.5;
    site.ask_for(8);
    SECTION("not for a passing stall")
    {
        site.run_for(300ms);
        site.ask_for(0.1);
        site.run_for(1s);
        CHECK(site.move_count == 0);
    }
    SECTION("if that lasts")
    {
        site.run_for(1min);
        CHECK(site.thread_count() == 4);
        CHECK(site.move_count == 3);
    }
}

TEST_CASE("Workers do not join a thread that has stopped reporting")
{
    model site{2};
    site.ask_for(2);
    site.run_for(1s);
    site.ask_for(0.1);
    site.run_for(200ms);
    site.demand[0] = 0;
    site.run_for(1min);
    CHECK(site.thread_count() == 2);
}

}  // namespace pgtorii::runtime::worker_placement_test
