#pragma once

#include "ha/watchdog/isolated_leader.hpp"
#include "ha/watchdog/peer_reports.hpp"
#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha::simulation {

/// The reasons for which a leader hands over. Tests turn one off to see that the checker notices.
struct handover_rules {
    bool for_primary = true;
    bool for_carrier = true;
};

/// Simulates hosts that each run a watchdog node and a server, so that a cut takes both. The
/// primary, on host 0, stays healthy, and the node that has the virtual IP must serve writes.
class site_simulation : public watchdog_simulator {
public:
    explicit site_simulation(std::uint64_t seed, handover_rules rules = {})
        : watchdog_simulator(configs_of(seed % 4 == 0 ? 5 : 3), seed),
          handover_rules_(rules)
    {
        for (int id = 0; id < count(); ++id) {
            hosts_.emplace_back(at(id).config.times.election);
            start(id);
            schedule_alarm(between(0, tick), 0, id);
        }
    }

    /// Runs rounds of faults, each of which is repaired before the next.
    void run()
    {
        constexpr int round_count = 3;
        // The longest time for which a node that has stepped down cannot lead again.
        constexpr instant recovery_time = 70 * second;
        for (int round = 0; round < round_count; ++round) {
            faults_ = {};
            for (auto& each : nodes_) each.is_disk_full = false;
            run_for(recovery_time);
            require_invariant(is_served(), "writes are not served without any fault");
            const int first_leader = leader();
            draw_faults();
            const bool may_need_decision = !could_serve(first_leader);
            run_for(40 * second);
            if (!must_serve(may_need_decision)) continue;
            for (int i = 0; i < 30; ++i, run_for(second))
                require_invariant(is_served(), "a healthy primary is not served");
        }
    }

    std::string describe_faults() const
    {
        std::string text;
        for (const auto& [one, other] : faults_.cuts)
            text += " cut " + std::to_string(one) + "-" + std::to_string(other);
        for (const int id : faults_.without_carrier) text += " no carrier " + std::to_string(id);
        for (const int id : faults_.unverified) text += " unverified " + std::to_string(id);
        for (const auto& each : nodes_)
            text += each.is_disk_full ? " full disk " + std::to_string(each.config.self) : "";
        return text;
    }

private:
    static constexpr instant tick = 100 * millisecond;
    static constexpr int primary = 0;

    struct site_faults {
        std::set<std::pair<int, int>> cuts;  // the lower host first
        std::set<int> without_carrier;       // on the interface to the clients
        std::set<int> unverified;            // standbys whose certificate fails verification
    };
    struct host {
        explicit host(clock::duration election) : isolated(election) {}
        isolated_leader isolated;
        cluster_evidence observed;
        instant next_probe_at = 0;
        bool lacked_carrier = false;
        bool is_stepping_down = false;
    };

    int random_host(int first = 0) { return first + static_cast<int>(draw() * (count() - first)); }

    void draw_faults()
    {
        for (int i = 0; i < 2; ++i) {
            const int one = random_host();
            const int other = random_host();
            if (one != other && with_probability(0.7)) faults_.cuts.insert(std::minmax(one, other));
            if (with_probability(0.3)) faults_.without_carrier.insert(random_host());
            if (with_probability(0.2)) faults_.unverified.insert(random_host(1));
        }
        if (!with_probability(0.3)) return;
        for (auto& each : nodes_) each.is_disk_full = with_probability(0.7);
    }

    bool can_talk(int one, int other) const override
    {
        return !faults_.cuts.contains(std::minmax(one, other));
    }

    bool could_serve(int id) const
    {
        const auto reached = std::ranges::count_if(
            nodes_, [&](const node& each) { return can_talk(id, each.config.self); });
        return reached > count() / 2 && can_talk(id, primary) &&
               !faults_.without_carrier.contains(id);
    }

    /// An election that cannot be stored excuses an outage, but staying the leader needs no disk.
    bool must_serve(bool needs_election) const
    {
        if (needs_election && std::ranges::any_of(nodes_, &node::is_disk_full)) return false;
        return std::ranges::any_of(
            nodes_, [this](const node& each) { return could_serve(each.config.self); });
    }

    bool is_served()
    {
        const int id = leader();
        return id >= 0 && could_serve(id) && machine(id).may_write(local(at(id)));
    }

    void probe_servers(int id, host& self)
    {
        self.next_probe_at = now() + between(second, 3 * second);
        self.observed = {.servers = {}, .primary = can_talk(id, primary) ? primary : -1};
        for (int server = 0; server < count(); ++server) {
            auto& seen = self.observed.servers.emplace_back();
            seen.config.id = server;
            seen.config.is_configured = true;
            seen.probed_at = local(at(id));
            seen.answers = can_talk(id, server) && !faults_.unverified.contains(server);
            seen.is_absent = seen.is_lost = !seen.answers;
        }
    }

    /// Does what the watchdog's main loop does in each turn.
    void on_alarm(int, int id) override
    {
        schedule_alarm(now() + tick, 0, id);
        auto& self = hosts_[static_cast<std::size_t>(id)];
        auto& consensus = machine(id);
        const auto present = local(at(id));
        if (now() >= self.next_probe_at) probe_servers(id, self);
        consensus.on_reports(reports_of(self.observed, present), present);
        bool steps_down =
            handover_rules_.for_primary && self.isolated.step(self.observed, consensus, present) ==
                                               isolated_leader::action::step_down;
        const bool lacks_carrier = faults_.without_carrier.contains(id);
        if (std::exchange(self.lacked_carrier, lacks_carrier) && !lacks_carrier)
            consensus.on_vip_result(false, present);
        if (!self.is_stepping_down && consensus.can_decide(present)) {
            consensus.on_vip_result(lacks_carrier, present);
            steps_down |=
                handover_rules_.for_carrier && consensus.should_step_down_for_vip(present);
        }
        if (steps_down && !std::exchange(self.is_stepping_down, true))
            consensus.leave(present, "it cannot serve", true);
        self.is_stepping_down = self.is_stepping_down && consensus.is_handing_over();
        if (!self.is_stepping_down && consensus.ineligible_reason() != self.isolated.reason())
            consensus.set_ineligible(self.isolated.reason(), present);
        process_output(id);
        if (consensus.can_decide(present) && consensus.newest().memory.primary != primary) {
            auto next = consensus.newest();
            next.memory.primary = primary;
            decide(id, std::move(next));
        }
    }

    handover_rules handover_rules_;
    std::vector<host> hosts_;
    site_faults faults_;
};

}  // namespace pgtorii::ha::simulation
