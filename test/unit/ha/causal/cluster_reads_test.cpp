// Tests how the servers' LSNs are polled with causal_reads = cluster.

#include "ha/causal/causal_sampler.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <map>
#include <random>
#include <set>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

/// A causal_sampler that polls the LSNs of a primary (node 0) and a standby (node 1).
struct lsn_sampler_fixture {
    lsn_sampler_fixture()
    {
        settings.backend_clustering_mode = config::clustering_mode::streaming_replication;
        settings.causal_reads = config::causality::cluster;
        settings.causal_reads_poll = 10ms;
        settings.causal_reads_timeout = 100ms;
        sampler.configure(settings);
        view.primary = 0;
        view.nodes.resize(2);
        view.nodes[1].id = 1;
        for (auto& each : view.nodes) each.status = node_status::up;
        sampler.on_view(view);
    }

    /// Begins a client's read. Returns its ticket, a number that only later LSN samples cover.
    std::uint64_t read()
    {
        const auto ticket = board.next_ticket();
        board.hurry(ticket);
        return ticket;
    }
    std::optional<position_question> begin_sample(int node)
    {
        sampler.step(now);
        return sampler.begin(node, now);
    }
    void answer(int node, const wal_position& position)
    {
        const auto query = begin_sample(node);
        REQUIRE(query);
        sampler.on_answer(*query, position);
    }

    config::settings settings;
    cluster_view view;
    causal_board board{[] {}};
    causal_sampler sampler{board};
    clock::time_point now{1h};
};

/// Transactions whose commit record, visibility and replay are separate steps.
struct transaction_model {
    void begin() { open.insert(next_xid++); }
    void write_commit(std::uint64_t xid) { commit_lsn.emplace(xid, ++inserted); }
    void acknowledge(std::uint64_t xid)
    {
        if (!commit_lsn.contains(xid)) return;
        open.erase(xid);
        xmax = std::max(xmax, xid + 1);
        acknowledged_lsn = std::max(acknowledged_lsn, commit_lsn[xid]);
        ++acknowledged_count;
    }
    wal_position position_of(int node) const
    {
        if (node == 0) {
            const auto running = std::distance(open.begin(), open.lower_bound(xmax));
            return {inserted, 1, xmax, xmax - static_cast<std::uint64_t>(running)};
        }
        std::uint64_t xmin = 1;
        while (commit_lsn.contains(xmin) && commit_lsn.at(xmin) <= replayed) ++xmin;
        return {replayed, 1, xmin};
    }

    std::set<std::uint64_t> open;
    std::map<std::uint64_t, std::uint64_t> commit_lsn;
    std::uint64_t next_xid = 1;
    std::uint64_t xmax = 1;
    std::uint64_t inserted = 1;
    std::uint64_t replayed = 1;
    std::uint64_t acknowledged_lsn = 0;
    std::uint64_t acknowledged_count = 0;
};

}  // namespace

TEST_CASE("Reads that arrive during an LSN query share the next one, which starts at once")
{
    lsn_sampler_fixture fixture;
    CHECK(fixture.board.next_ticket() == 1);
    CHECK_FALSE(fixture.begin_sample(0));
    const auto first = fixture.read();
    fixture.answer(1, {100, 1});
    const auto query = fixture.begin_sample(0);
    const std::array later{fixture.read(), fixture.read()};
    fixture.sampler.on_answer(*query, {100, 1, 5, 5});
    CHECK(fixture.board.has_replayed(1, first));
    CHECK_FALSE(fixture.board.has_replayed(1, later[0]));
    fixture.answer(0, {100, 1, 5, 5});
    CHECK(fixture.board.has_replayed(1, later[1]));
    fixture.now += 20ms;
    CHECK_FALSE(fixture.begin_sample(0));
    CHECK_FALSE(fixture.begin_sample(1));
}

TEST_CASE("A causal read does not wait for the replay of WAL that has no commits")
{
    lsn_sampler_fixture fixture;
    auto ticket = fixture.read();
    fixture.answer(0, {150, 1, 5, 5});
    fixture.answer(1, {100, 1, 5});
    CHECK(fixture.board.has_replayed(1, ticket));

    // Transaction 5 stays open, and 6 commits.
    ticket = fixture.read();
    fixture.answer(0, {200, 1, 7, 6});
    CHECK_FALSE(fixture.board.has_replayed(1, ticket));
    fixture.answer(1, {200, 1, 5});
    const auto later = fixture.read();
    fixture.answer(0, {250, 1, 7, 6});
    CHECK(fixture.board.has_replayed(1, later));
    CHECK(fixture.board.primary().first_ticket == ticket);
}

TEST_CASE("Transaction IDs of another timeline do not show that a standby has caught up")
{
    lsn_sampler_fixture fixture;
    const auto ticket = fixture.read();
    fixture.answer(0, {100, 2, 5, 5});
    fixture.answer(1, {900, 1, 90});
    CHECK_FALSE(fixture.board.has_replayed(1, ticket));
}

TEST_CASE("A standby's lag at the last commit is kept until the next commit")
{
    lsn_sampler_fixture fixture;
    fixture.read();
    fixture.answer(0, {200, 1, 6, 6});
    fixture.now += 300ms;
    fixture.answer(1, {100, 1, 5});
    fixture.now += 10ms;
    fixture.answer(1, {200, 1, 6});
    CHECK(fixture.board.progress_of(1).lag == 0ms);
    CHECK(fixture.board.progress_of(1).previous_lag == 300ms);
    fixture.now += 10ms;
    fixture.read();
    fixture.answer(0, {300, 1, 7, 7});
    fixture.answer(1, {300, 1, 7});
    CHECK(fixture.board.progress_of(1).previous_lag == 0ms);
}

TEST_CASE("Reads neither wait for nor resample a primary that reports no LSN")
{
    lsn_sampler_fixture fixture;
    CHECK(fixture.board.primary().is_available);
    fixture.read();
    if (GENERATE(false, true))
        fixture.answer(0, {});
    else
        fixture.sampler.on_failure(*fixture.begin_sample(0), fixture.now);
    CHECK_FALSE(fixture.board.primary().is_available);
    fixture.read();
    CHECK_FALSE(fixture.begin_sample(0));
    fixture.now += 1s;
    fixture.answer(0, {100, 1, 5, 5});
    CHECK(fixture.board.primary().is_available);
}

TEST_CASE("A server that reuses a node ID does not inherit the previous server's LSN")
{
    lsn_sampler_fixture fixture;
    const auto ticket = fixture.read();
    fixture.answer(0, {100, 1, 5, 5});
    fixture.answer(1, {100, 1, 5});
    const auto node = GENERATE(0U, 1U);
    ++fixture.view.nodes[node].generation_min;
    fixture.sampler.on_view(fixture.view);
    CHECK_FALSE(fixture.board.has_replayed(1, ticket));
    CHECK((fixture.board.primary().snapshot == 0) == (node == 0));
}

TEST_CASE("No order of events lets a standby or a cached result miss an acknowledged commit")
{
    struct pending_read {
        std::uint64_t ticket, lsn, commit_count;
    };
    int served_count = 0;
    for (unsigned seed = 0; seed < 100; ++seed) {
        INFO(seed);
        std::mt19937 random{seed};
        lsn_sampler_fixture fixture;
        transaction_model servers;
        std::array<std::optional<std::pair<position_question, wal_position>>, 2> replies;
        std::vector<pending_read> reads;
        // By snapshot: the number of commits visible in the oldest result that could be cached
        // under it.
        std::map<std::uint64_t, std::uint64_t> cached;
        for (int step = 0; step < 400; ++step) {
            fixture.now += 1ms;
            if (servers.open.empty()) servers.begin();
            const auto xid = random() % 2 ? *servers.open.begin() : *servers.open.rbegin();
            const auto node = static_cast<int>(random() % 2);
            auto& reply = replies[static_cast<std::size_t>(node)];
            switch (random() % 10) {
            case 0:
                if (servers.open.size() <= seed % 4) servers.begin();
                break;
            case 1: servers.write_commit(xid); break;
            case 2: servers.acknowledge(xid); break;
            case 3: servers.replayed += random() % (servers.inserted - servers.replayed + 1); break;
            case 4:
                reads.push_back(
                    {fixture.read(), servers.acknowledged_lsn, servers.acknowledged_count});
                break;
            default:
                if (const auto arrived = std::exchange(reply, std::nullopt))
                    fixture.sampler.on_answer(arrived->first, arrived->second);
                else if (const auto query = fixture.begin_sample(node))
                    reply.emplace(*query, servers.position_of(node));
            }
            const auto sample = fixture.board.primary();
            cached.emplace(sample.snapshot, servers.acknowledged_count);
            std::erase_if(reads, [&](const pending_read& read) {
                if (sample.ticket >= read.ticket)
                    REQUIRE(cached[sample.snapshot] >= read.commit_count);
                if (!fixture.board.has_replayed(1, read.ticket)) return false;
                REQUIRE(servers.replayed >= read.lsn);
                ++served_count;
                return true;
            });
        }
    }
    CHECK(served_count > 2000);
}
