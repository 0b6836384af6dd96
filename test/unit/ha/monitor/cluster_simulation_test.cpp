#include "ha/monitor/cluster_state.hpp"
#include "ha/record/record_text.hpp"

#include "test/unit/ha/monitor/cluster_world.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <utility>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace pgtorii::ha::test;

namespace {

/// A server as it really is.
struct simulated_server {
    bool is_there = true;
    bool refuses = false;
    bool in_recovery = true;
    std::uint32_t timeline = 1;
    std::uint64_t system_identifier = 7;

    observation look(int node) const
    {
        if (!is_there) return absent(node);
        if (refuses) return refused(node, "57P03");
        return answers(node, in_recovery, timeline, system_identifier);
    }
};

/// A cluster that lives through anything, looked at with delay: a look tells the truth of the
/// moment when it began.
class cluster_simulation {
public:
    explicit cluster_simulation(unsigned seed) : random_(seed), cluster_(random_config())
    {
        const auto count = cluster_.state.config().nodes.size();
        servers_.resize(count);
        under_way_.resize(count);
        checks_.resize(count);
        last_.resize(count);
        servers_[pick(static_cast<int>(count))].in_recovery = false;
        epoch_ = cluster_.view().epoch;
    }

    void run(int steps)
    {
        for (int i = 0; i < steps; ++i) {
            step();
            check();
        }
    }

    /// Heals all servers (one primary of the newest timeline, the others follow it) and looks until
    /// all have settled.
    void heal()
    {
        for (auto& looks : under_way_) looks.clear();
        for (auto& checks : checks_) checks.reset();
        std::uint32_t newest = 0;
        for (const auto& at : servers_) newest = std::max(newest, at.timeline);
        const auto chosen = pick(static_cast<int>(servers_.size()));
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            servers_[i] = {.in_recovery = i != chosen, .timeline = newest + 1};
        }
        for (int round = 0; round < 3; ++round) {
            for (std::size_t i = 0; i < servers_.size(); ++i) {
                const auto seen = servers_[i].look(static_cast<int>(i));
                deliver(seen);
                attach(seen.node);
                if (has_checks_) note(cluster_.check(seen));
                check();
            }
            // Only an administrator replaces a cluster by another.
            if (cluster_.state.decided().system_identifier == 8) {
                const auto before = cluster_.state.view();
                cluster_.ask(admin_request::kind::promote, static_cast<int>(chosen));
                vacated_ = -1;
                detached_.erase(static_cast<int>(chosen));
                note(cluster_.state.view() == before ? nullptr : cluster_.state.view());
            }
            cluster_.pass(1s);
        }
        INFO(text_of(cluster_.state.decided()));
        REQUIRE(cluster_.view().primary == static_cast<int>(chosen));
        for (const auto& node : cluster_.view().nodes) REQUIRE(node.is_valid());
    }

private:
    std::size_t pick(int count)
    {
        return static_cast<std::size_t>(std::uniform_int_distribution<int>(0, count - 1)(random_));
    }

    cluster_config random_config()
    {
        auto config = three_nodes();
        config.nodes.resize(1 + pick(3));
        for (auto& node : config.nodes) {
            node.failure_count_max = static_cast<int>(pick(3));
            node.disallow_failover = pick(8) == 0;
        }
        config.trusts_reports = pick(2) == 0;
        has_checks_ = pick(2) == 0;
        return has_checks_ ? with_health_check(config) : config;
    }

    void step()
    {
        const auto at = pick(static_cast<int>(servers_.size()));
        const auto node = static_cast<int>(at);
        auto& which = servers_[at];
        switch (pick(70)) {
        case 0: which.is_there = false; break;
        case 1:
        case 9:
        case 10: which.is_there = true; break;
        case 2: which.refuses = true; break;
        case 3:
        case 11:
        case 12: which.refuses = false; break;
        case 4:
            if (which.in_recovery) ++which.timeline;
            which.in_recovery = false;
            break;
        case 5: which.in_recovery = true; break;
        case 6:
            if (pick(20) == 0) which.system_identifier = 7 + pick(2);
            break;
        case 7: cluster_.pass(std::chrono::milliseconds(pick(2000))); break;
        case 8: note(cluster_.state.on_connected(node, cluster_.at())); break;
        case 13:
            if (pick(3) == 0) detach(node);
            break;
        case 14:
        case 15: attach(node); break;
        case 16:
        case 17:
        case 18:
        case 19:
        case 20:
        case 21:
            if (has_checks_) move_check(node);
            break;
        default:
            if (under_way_[at].empty()) {
                under_way_[at].push_back(which.look(node));
                break;
            }
            auto seen = std::move(under_way_[at].front());
            under_way_[at].clear();
            seen.was_reported = pick(4) == 0;
            deliver(seen);
        }
    }

    /// Begins a health check, or ends the one that is under way.
    void move_check(int node)
    {
        auto& check = checks_[static_cast<std::size_t>(node)];
        if (!check) {
            if (!cluster_.state.skips_check(node))
                check = servers_[static_cast<std::size_t>(node)].look(node);
            return;
        }
        auto seen = *std::exchange(check, std::nullopt);
        seen.was_reported = pick(4) == 0;
        note(cluster_.check(seen));
    }

    void detach(int node)
    {
        const auto before = cluster_.state.view();
        const bool was_primary = before->primary == node;
        if (cluster_.ask(admin_request::kind::detach, node)) return;
        detached_.insert(node);
        if (was_primary) vacated_ = node;
        note(cluster_.state.view() == before ? nullptr : cluster_.state.view());
    }

    void attach(int node)
    {
        const auto before = cluster_.state.view();
        if (!cluster_.ask(admin_request::kind::attach, node)) {
            detached_.erase(node);
            if (vacated_ == node) vacated_ = -1;
        }
        note(cluster_.state.view() == before ? nullptr : cluster_.state.view());
    }

    void deliver(const observation& seen)
    {
        const auto at = static_cast<std::size_t>(seen.node);
        if (seen.verdict == verdict::answered) last_[at] = seen.facts;
        if (seen.node == vacated_ && last_[at]->in_recovery) vacated_ = -1;  // it follows another
        note(cluster_.see(seen));
    }

    void note(const cluster_view_ptr& next)
    {
        if (!next) {
            REQUIRE(cluster_.view().epoch == epoch_);
            return;
        }
        REQUIRE(next->epoch > epoch_);
        epoch_ = next->epoch;
        if (next->primary < 0) return;
        if (vacated_ >= 0) check_successor(next->primary);
        // What was primary once is not followed by an older history of the same cluster.
        const auto& facts = *last_[static_cast<std::size_t>(next->primary)];
        auto& newest = newest_timeline_[facts.system_identifier];
        if (facts.system_identifier == home_) REQUIRE(facts.timeline >= newest);
        home_ = facts.system_identifier;
        newest = facts.timeline;
    }

    /// Only one that was promoted after it takes the place of a primary that was detached.
    void check_successor(int node)
    {
        const auto& gone = *last_[static_cast<std::size_t>(vacated_)];
        const auto& facts = *last_[static_cast<std::size_t>(node)];
        REQUIRE(facts.timeline > gone.timeline);
        vacated_ = -1;
    }

    void check()
    {
        const auto& view = cluster_.view();
        const auto primaries = std::ranges::count(view.nodes, node_role::primary, &node_view::role);
        REQUIRE(primaries == (view.primary >= 0 ? 1 : 0));
        if (view.primary >= 0) {
            const auto at = static_cast<std::size_t>(view.primary);
            REQUIRE(view.nodes[at].role == node_role::primary);
            REQUIRE(view.nodes[at].is_valid());
            REQUIRE(last_[at]);
            REQUIRE_FALSE(last_[at]->in_recovery);
            check_readers(view, *last_[at]);
        }
        for (const int node : detached_) REQUIRE_FALSE(view.is_valid(node));
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            const auto pause = cluster_.state.pause_until_next_look(static_cast<int>(i));
            REQUIRE(pause);
            REQUIRE(*pause <= 10s);
            if (view.primary < 0) REQUIRE(*pause <= 5s);
        }
        cluster_.state.take_events();
    }

    /// Nobody reads from another cluster, or from a primary of the past.
    void check_readers(const cluster_view& view, const server_facts& primary)
    {
        for (const auto& node : view.nodes) {
            const auto& facts = last_[static_cast<std::size_t>(node.id)];
            if (!node.is_valid() || !facts) continue;
            REQUIRE(facts->system_identifier == primary.system_identifier);
            if (!facts->in_recovery) REQUIRE(facts->timeline >= primary.timeline);
        }
    }

    std::mt19937 random_;
    bool has_checks_ = false;
    world cluster_;
    std::vector<simulated_server> servers_;
    std::vector<std::vector<observation>> under_way_;  // one at most of each server
    std::vector<std::optional<observation>> checks_;   // the same of health checks
    std::vector<std::optional<server_facts>> last_;
    std::set<int> detached_;
    int vacated_ = -1;  // the primary that was detached
    std::map<std::uint64_t, std::uint32_t> newest_timeline_;
    std::uint64_t home_ = 0;
    std::uint64_t epoch_ = 0;
};

}  // namespace

TEST_CASE("Whatever servers do, views keep their promises, and all is well once all is well")
{
    for (unsigned seed = 1; seed <= pgtorii::test::rounds(1'500U); ++seed) {
        INFO("seed " << seed);
        cluster_simulation cluster(seed);
        cluster.run(600);
        cluster.heal();
    }
}
