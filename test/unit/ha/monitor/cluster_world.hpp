#pragma once

#include "ha/failover/failover_machine.hpp"
#include "ha/monitor/cluster_state.hpp"
#include "ha/view/error.hpp"

#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

/// What the tests of cluster_state share: configurations, looks and a clock that only they move.
namespace pgtorii::ha::test {

using namespace std::chrono_literals;

inline cluster_config three_nodes()
{
    cluster_config config;
    for (int id = 0; id < 3; ++id) {
        node_config node;
        node.id = id;
        node.hostname = "server" + std::to_string(id);
        node.port = 5432;
        node.weight = 1;
        node.application_name = "server" + std::to_string(id);
        config.nodes.push_back(node);
    }
    return config;
}

inline cluster_config with_mode(config::clustering_mode mode)
{
    auto config = three_nodes();
    config.mode = mode;
    return config;
}

inline cluster_config with_health_check(cluster_config config)
{
    for (auto& node : config.nodes) node.health_period = 20s;
    return config;
}

inline observation answers(int node, bool in_recovery, std::uint32_t timeline = 1,
                           std::uint64_t system_identifier = 7)
{
    observation seen;
    seen.node = node;
    seen.verdict = verdict::answered;
    seen.facts.in_recovery = in_recovery;
    seen.facts.timeline = timeline;
    seen.facts.system_identifier = system_identifier;
    seen.facts.lsn = seen.facts.received_lsn = 1000;
    seen.facts.is_receiving = in_recovery;
    seen.facts.fork_lsn = in_recovery ? 0 : 1000;
    return seen;
}
inline observation primary(int node, std::uint32_t timeline = 1)
{
    return answers(node, false, timeline);
}
inline observation standby(int node, std::uint32_t timeline = 1)
{
    return answers(node, true, timeline);
}
/// A standby that streams from no server.
inline observation cut_off(int node, std::uint32_t timeline = 1)
{
    auto seen = standby(node, timeline);
    seen.facts.is_receiving = false;
    return seen;
}
inline observation absent(int node)
{
    observation seen;
    seen.node = node;
    seen.failure = errc::connection_lost;
    return seen;
}
inline observation refused(int node, std::string sqlstate)
{
    observation seen;
    seen.node = node;
    seen.verdict = verdict::refused;
    seen.failure = errc::server_refused;
    seen.sqlstate = std::move(sqlstate);
    seen.message = "no";
    return seen;
}

/// A cluster_state with the machine that decides for it, and their time. A server that the machine
/// wants probed again repeats its last answer.
class world {
public:
    explicit world(cluster_config config = three_nodes(),
                   const std::vector<remembered_status>& remembered = {})
        : state(std::move(config), at(), remembered),
          machine_(state.decided(), at().now)
    {
    }

    moment at() const
    {
        return {clock::time_point(now_ + ticks_), std::chrono::system_clock::time_point(now_)};
    }
    void pass(clock::duration time) { now_ += time; }

    /// Returns the last new view; null if there is none.
    cluster_view_ptr see(observation seen)
    {
        const auto before = state.view();
        last_[seen.node] = seen;
        deliver(std::move(seen));
        return decide(before);
    }
    /// A health check ends that way.
    cluster_view_ptr check(const observation& seen)
    {
        const auto before = state.view();
        state.on_check(seen, at().now, at());
        return decide(before);
    }
    outcome ask(admin_request::kind what, int node)
    {
        const bool attaches = what == admin_request::kind::attach;
        const auto refused = attaches ? state.refuses_attach(node) : state.refuses_detach(node);
        if (refused && what != admin_request::kind::promote) return refused;
        if (attaches) state.restrict(node, local_restriction::none, at());
        answer_.reset();
        machine_.on_request({.what = what, .node = node});
        for (decide(nullptr); !answer_; decide(nullptr)) pass(1s);
        return *answer_;
    }
    void see_all(std::vector<observation> all)
    {
        for (auto& seen : all) see(std::move(seen));
    }
    const cluster_view& view() const { return *state.view(); }
    const node_view& node(int id) const { return view().nodes[static_cast<std::size_t>(id)]; }
    /// The log lines since the last call.
    std::vector<std::string> log()
    {
        std::vector<std::string> lines;
        for (const auto& event : state.take_events()) lines.push_back(text_of(event).message);
        return lines;
    }

private:
    void deliver(observation seen)
    {
        ++ticks_;
        seen.begun = at().now;
        state.on(std::move(seen), at());
        ++ticks_;
    }

    cluster_view_ptr decide(const cluster_view_ptr& before)
    {
        for (bool goes_on = true; goes_on;) {
            const auto made = machine_.step(state.evidence(), state.config(), at());
            goes_on = !made.orders.empty() || machine_.record() != state.decided();
            if (goes_on) state.on_record(machine_.record(), at());
            for (const auto& order : made.orders) machine_.on_result(order.id, {.is_done = true});
            for (const auto& each : made.answers) answer_.emplace(each.second);
            for (const auto& [node, from] : made.probes) {
                if (from > at().now || !last_.contains(node)) continue;
                auto again = last_[node];
                again.may_be_early = true;
                deliver(std::move(again));
                goes_on = true;
            }
        }
        return state.view() == before ? nullptr : state.view();
    }

    clock::duration now_ = 1h;
    clock::duration ticks_{};  // order the events of one moment
    std::map<int, observation> last_;
    std::optional<outcome> answer_;

public:
    cluster_state state;

private:
    failover_machine machine_;
};

}  // namespace pgtorii::ha::test
