#pragma once

#include "test/unit/ha/consensus/watchdog_simulator.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::ha::simulation {

/// A simulation with many random faults, which are all repaired at the end. The seed determines the
/// run.
class fault_simulation : public watchdog_simulator {
public:
    explicit fault_simulation(std::uint64_t seed, consensus_rules rules = {})
        : watchdog_simulator(choose_configs(seed), seed, rules)
    {
        choose_faults();
        for (int id = 0; id < count(); ++id) {
            if (!at(id).config.members.empty()) schedule_alarm(between(0, 3 * second), starts, id);
            at(id).is_old_release = with_probability(0.15);
            schedule_alarm(between(0, second), breaks, id);
            schedule_alarm(between(0, second), works, id);
        }
        if (with_probability(faults_.list_changes))
            schedule_alarm(between(0, 60 * second), changes_list, 0);
    }

    void run()
    {
        run_until(between(30 * second, 120 * second));
        heal();
        const auto end = now() + 60 * second;
        while (!is_healthy()) {
            require_invariant(now() < end, "I11: all is well again, but for the members");
            run_for(100 * millisecond);
        }
        for (const auto mark : answered_marks_) history_.check_retained(mark);
    }

private:
    enum alarm : int { starts, breaks, works, isolates, changes_list, reloads };
    struct faults {
        // Probabilities per second and node.
        double crashes = 0, stops = 0, cuts = 0, slow_disks = 0, full_disks = 0, handovers = 0;
        double decisions = 0, proposals = 0;
        // Probabilities per crash, per vote or disk write, and per run, in that order.
        double damages = 0, crashes_at_writes = 0, list_changes = 0;
        // In each round one node is isolated, and one node may crash.
        instant round_length = 0;
        double crashes_in_rounds = 0;
        bool isolates_leaders = false;  // each new leader is isolated next
    };
    struct pending_proposal {
        int leader;
        int member;
        std::uint64_t number;
        std::uint64_t mark;  // serial number of the state with the proposal; 0 if none yet
    };

    static std::vector<consensus_config> choose_configs(std::uint64_t seed);
    void choose_faults();
    void heal();
    void damage(disk& victim);
    void restart_later(int id);
    void isolate(int id);
    void break_something(int id);
    void change_list();
    void reload(int id);
    void act_at_random(int id);
    void decide_at_random(int id);

    void on_event(int id, const consensus_event& event) override;
    void on_vote_or_write(int id) override
    {
        if (with_probability(faults_.crashes_at_writes)) restart_later(id);
    }
    void on_alarm(int alarm, int id) override;

    faults faults_;
    bool is_healed_ = false;
    watchdog_node_list next_members_;  // not empty: the list is being changed
    std::vector<pending_proposal> proposals_;
    std::vector<std::uint64_t> answered_marks_;  // the `mark` of each answered proposal
};

inline std::vector<consensus_config> fault_simulation::choose_configs(std::uint64_t seed)
{
    std::mt19937_64 generator{~seed};
    const auto draw = [&generator](int most) { return static_cast<int>(generator() % most); };
    constexpr int counts[] = {3, 3, 3, 3, 3, 3, 5, 5, 4, 2};
    auto configs = configs_of(counts[draw(10)]);
    const bool is_half_enough = configs.size() % 2 == 0 && draw(3) == 0;
    for (auto& each : configs) {
        each.priority = 1 + draw(2);
        each.allows_half_votes = is_half_enough;
    }
    if (configs.size() == 3 && draw(5) == 0) configs[2].is_witness = true;
    return configs;
}

inline void fault_simulation::choose_faults()
{
    const auto random_fault_rate = [this](double most) {
        return with_probability(0.4) ? draw() * most : 0;
    };
    faults_ = {.crashes = random_fault_rate(0.1),
               .stops = random_fault_rate(0.05),
               .cuts = random_fault_rate(0.2),
               .slow_disks = random_fault_rate(0.1),
               .full_disks = random_fault_rate(0.03),
               .handovers = random_fault_rate(0.05) + random_fault_rate(0.5),
               .decisions = 0.2 + random_fault_rate(3),
               .proposals = random_fault_rate(0.1),
               .damages = random_fault_rate(0.3),
               .crashes_at_writes = random_fault_rate(0.3),
               .list_changes = 0.1};
    network_faults_ = {.losses = random_fault_rate(0.3),
                       .duplicates = random_fault_rate(0.3),
                       .delays = random_fault_rate(0.2)};
    if (with_probability(0.5)) return;
    if (with_probability(0.7)) {
        faults_ = {.decisions = faults_.decisions};
        network_faults_ = {.delays = random_fault_rate(0.2)};
    }
    faults_.round_length = between(2 * second, 12 * second);
    faults_.crashes_in_rounds = draw();
    faults_.isolates_leaders = with_probability(0.5);
    if (!faults_.isolates_leaders) schedule_alarm(0, isolates, 0);
}

inline void fault_simulation::heal()
{
    print_trace(-1, "all is well again");
    is_healed_ = true;
    faults_ = {.decisions = 0.1};
    network_faults_ = {};
    for (auto& each : nodes_) {
        each.is_isolated = each.is_slow = each.is_disk_full = false;
        each.stopped_until = std::min(each.stopped_until, now());
    }
}

inline void fault_simulation::on_alarm(int alarm, int id)
{
    switch (alarm) {
    case starts: return start(id);
    case breaks: return break_something(id);
    case works: return act_at_random(id);
    case isolates: return isolate(id);
    case changes_list: return change_list();
    case reloads: return reload(id);
    default: break;
    }
}

inline void fault_simulation::restart_later(int id)
{
    if (!at(id).machine) return;
    crash(id);
    at(id).is_old_release = with_probability(0.15);
    if (with_probability(faults_.damages)) damage(at(id).storage);
    const auto pause = with_probability(0.5) ? between(0, second) : between(0, 15 * second);
    schedule_alarm(now() + pause, starts, id);
}

/// Corrupts or deletes a state file, provided that a majority of the files stay intact.
inline void fault_simulation::damage(disk& victim)
{
    const auto damaged = std::count_if(nodes_.begin(), nodes_.end(), [&victim](const node& each) {
        return &each.storage == &victim || each.storage.is_damaged;
    });
    if (damaged > count() - (count() / 2 + 1) || !next_members_.empty()) return;
    // Until all nodes have seen an election, a deleted file is indistinguishable from a first
    // start.
    const bool all_have_term = std::all_of(nodes_.begin(), nodes_.end(),
                                           [](const node& each) { return each.storage.term > 0; });
    if (!all_have_term) return;
    victim = {.file = with_probability(0.5) ? "" : victim.file + "x", .is_damaged = true};
}

inline void fault_simulation::break_something(int id)
{
    if (is_healed_) return;
    schedule_alarm(now() + second, breaks, id);
    auto& self = at(id);
    if (with_probability(faults_.crashes)) restart_later(id);
    if (with_probability(faults_.stops)) self.stopped_until = now() + between(0, 20 * second);
    if (with_probability(self.is_isolated ? 0.2 : faults_.cuts))
        self.is_isolated = !self.is_isolated;
    if (with_probability(self.is_slow ? 0.2 : faults_.slow_disks)) self.is_slow = !self.is_slow;
    if (with_probability(self.is_disk_full ? 0.2 : faults_.full_disks))
        self.is_disk_full = !self.is_disk_full;
}

inline void fault_simulation::isolate(int id)
{
    if (is_healed_) return;
    print_trace(id, "alone is cut off");
    for (auto& each : nodes_) each.is_isolated = each.config.self == id;
    if (with_probability(faults_.crashes_in_rounds))
        restart_later(static_cast<int>(draw() * count()));
    if (faults_.isolates_leaders) return;
    const auto length = between(faults_.round_length / 2, faults_.round_length);
    schedule_alarm(now() + length, isolates, static_cast<int>(draw() * count()));
}

/// Simulates an administrator who changes the node list on one node after another.
inline void fault_simulation::change_list()
{
    if (is_healed_) return;
    next_members_ = at(0).config.members;
    next_members_[1].endpoint += "0";
    for (int id = 0; id < count(); ++id)
        schedule_alarm(now() + between(0, 20 * second), reloads, id);
}

inline void fault_simulation::reload(int id)
{
    print_trace(id, "gets another list");
    at(id).config.members = next_members_;
    if (!at(id).machine) return;
    crash(id);
    schedule_alarm(now() + between(0, second), starts, id);
}

inline void fault_simulation::on_event(int id, const consensus_event& event)
{
    using kind = consensus_event::kind;
    if (event.what == kind::leads && faults_.isolates_leaders)
        schedule_alarm(now() + between(0, between(0, 2 * second)), isolates, id);
    if (event.what == kind::proposal_received)
        proposals_.push_back({id, event.member, event.number, 0});
    if (event.what == kind::stepped_down)
        std::erase_if(proposals_, [id](const pending_proposal& each) { return each.leader == id; });
    if (event.what != kind::agreed) return;
    const auto agreed = machine(id).agreed().switch_lsn;
    for (const auto& each : proposals_) {
        if (each.leader != id || each.mark != agreed) continue;
        machine(id).answer(each.member, each.number, "", local(at(id)));
        answered_marks_.push_back(each.mark);
    }
}

/// Makes random proposals, decisions and handovers.
inline void fault_simulation::act_at_random(int id)
{
    schedule_alarm(now() + between(0, 2 * second), works, id);
    auto& self = at(id);
    if (!self.machine || now() < self.stopped_until) return;
    const auto present = local(self);
    if (with_probability(faults_.proposals)) {
        machine(id).propose({.node = 0}, present + std::chrono::seconds(10), present);
        process_output(id);
    }
    if (self.machine && machine(id).can_decide(present)) decide_at_random(id);
    if (self.machine && with_probability(faults_.handovers)) {
        machine(id).leave(present, "it is shutting down", with_probability(0.5));
        process_output(id);
    }
}

/// Lets the leader decide on a proposal, a step of a failover, or an unchanged state.
inline void fault_simulation::decide_at_random(int id)
{
    auto& self = machine(id);
    auto next = self.newest();
    const auto open =
        std::find_if(proposals_.begin(), proposals_.end(), [id](const pending_proposal& each) {
            return each.leader == id && each.mark == 0;
        });
    if (open != proposals_.end()) {
        auto granted = *open;
        proposals_.erase(open);
        next.servers.resize(3);
        next.servers[0] = {.attachment_state = agreed_server::attachment::detached,
                           .requested_by = granted.member};
        granted.mark = decide(id, std::move(next));
        return proposals_.push_back(granted);
    }
    if (!with_probability(faults_.decisions)) return;
    if (next.is_closed) {
        const bool is_over = self.agreed().id == next.id && self.grants_end() <= local(at(id));
        if (!is_over) return;
        ++next.memory.epoch;
        next.is_closed = false;
    } else if (with_probability(0.3)) {
        next.is_closed = true;
    }
    decide(id, std::move(next));
}

}  // namespace pgtorii::ha::simulation
