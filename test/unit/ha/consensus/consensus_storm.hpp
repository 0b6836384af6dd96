#pragma once

#include "test/unit/ha/consensus/consensus_world.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace pgtorii::ha::simulation {

/// A world in which much goes wrong, and then all is well again. One seed is one history.
class storm : public member_world {
public:
    explicit storm(std::uint64_t seed, consensus_rules rules = {})
        : member_world(choose_configs(seed), seed, rules)
    {
        choose_faults();
        for (int id = 0; id < count(); ++id) {
            if (!at(id).config.members.empty()) plan_alarm(between(0, 3 * second), starts, id);
            at(id).is_old = is_true(0.15);
            plan_alarm(between(0, second), breaks, id);
            plan_alarm(between(0, second), works, id);
        }
        if (is_true(faults_.list_changes)) plan_alarm(between(0, 60 * second), changes_list, 0);
    }

    void run()
    {
        run_until(between(30 * second, 120 * second));
        heal();
        const auto end = now() + 60 * second;
        while (!is_well()) {
            demand(now() < end, "I11: all is well again, but for the members");
            run_for(100 * millisecond);
        }
        for (const auto mark : done_) history_.keeps(mark);
    }

private:
    enum alarm : int { starts, breaks, works, isolates, changes_list, reloads };
    struct faults {
        // For each second and member.
        double crashes = 0, stops = 0, cuts = 0, slow_disks = 0, full_disks = 0, handovers = 0;
        double decisions = 0, proposals = 0;
        // For each crash, turn, and history.
        double damages = 0, crashes_at_turns = 0, list_changes = 0;
        // One member is cut off, after it another one, and so on; and each time one may crash.
        instant round_length = 0;
        double crashes_in_rounds = 0;
        bool hunts_leaders = false;  // the next one to be cut off is a new leader
    };
    struct wish {
        int leader;
        int member;
        std::uint64_t number;
        std::uint64_t mark;  // of the state that has it; 0: none yet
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
    void work(int id);
    void lead(int id);

    void on_event(int id, const consensus_event& event) override;
    void on_turn(int id) override
    {
        if (is_true(faults_.crashes_at_turns)) restart_later(id);
    }
    void on_alarm(int alarm, int id) override;

    faults faults_;
    bool is_healed_ = false;
    member_list next_members_;  // not empty: the list is being changed
    std::vector<wish> wishes_;
    std::vector<std::uint64_t> done_;  // marks of proposals that were answered
};

inline std::vector<consensus_config> storm::choose_configs(std::uint64_t seed)
{
    std::mt19937_64 chance{~seed};
    const auto draw = [&chance](int most) { return static_cast<int>(chance() % most); };
    constexpr int counts[] = {3, 3, 3, 3, 3, 3, 5, 5, 4, 2};
    auto configs = configs_of(counts[draw(10)]);
    const bool is_half_enough = configs.size() % 2 == 0 && draw(3) == 0;
    for (auto& each : configs) {
        each.priority = 1 + draw(2);
        each.takes_half_votes = is_half_enough;
    }
    if (configs.size() == 3 && draw(5) == 0) configs[2].is_witness = true;
    return configs;
}

inline void storm::choose_faults()
{
    const auto rate = [this](double most) { return is_true(0.4) ? draw() * most : 0; };
    faults_ = {.crashes = rate(0.1),
               .stops = rate(0.05),
               .cuts = rate(0.2),
               .slow_disks = rate(0.1),
               .full_disks = rate(0.03),
               .handovers = rate(0.05) + rate(0.5),
               .decisions = 0.2 + rate(3),
               .proposals = rate(0.1),
               .damages = rate(0.3),
               .crashes_at_turns = rate(0.3),
               .list_changes = 0.1};
    weather_ = {.losses = rate(0.3), .doubles = rate(0.3), .delays = rate(0.2)};
    if (is_true(0.5)) return;
    if (is_true(0.7)) {
        faults_ = {.decisions = faults_.decisions};
        weather_ = {.delays = rate(0.2)};
    }
    faults_.round_length = between(2 * second, 12 * second);
    faults_.crashes_in_rounds = draw();
    faults_.hunts_leaders = is_true(0.5);
    if (!faults_.hunts_leaders) plan_alarm(0, isolates, 0);
}

inline void storm::heal()
{
    tell(-1, "all is well again");
    is_healed_ = true;
    faults_ = {.decisions = 0.1};
    weather_ = {};
    for (auto& each : nodes_) {
        each.is_cut = each.is_slow = each.is_full = false;
        each.stopped_until = std::min(each.stopped_until, now());
    }
}

inline void storm::on_alarm(int alarm, int id)
{
    switch (alarm) {
    case starts: return start(id);
    case breaks: return break_something(id);
    case works: return work(id);
    case isolates: return isolate(id);
    case changes_list: return change_list();
    case reloads: return reload(id);
    default: break;
    }
}

inline void storm::restart_later(int id)
{
    if (!at(id).machine) return;
    crash(id);
    at(id).is_old = is_true(0.15);
    if (is_true(faults_.damages)) damage(at(id).is);
    const auto pause = is_true(0.5) ? between(0, second) : between(0, 15 * second);
    plan_alarm(now() + pause, starts, id);
}

/// A majority keeps its files.
inline void storm::damage(disk& victim)
{
    const auto damaged = std::count_if(nodes_.begin(), nodes_.end(), [&victim](const node& each) {
        return &each.is == &victim || each.is.is_damaged;
    });
    if (damaged > count() - (count() / 2 + 1) || !next_members_.empty()) return;
    // While members have never heard of an election, a deleted file can't be told from a first
    // start.
    const bool is_founded = std::all_of(nodes_.begin(), nodes_.end(),
                                        [](const node& each) { return each.is.term > 0; });
    if (!is_founded) return;
    victim = {.file = is_true(0.5) ? "" : victim.file + "x", .is_damaged = true};
}

inline void storm::break_something(int id)
{
    if (is_healed_) return;
    plan_alarm(now() + second, breaks, id);
    auto& self = at(id);
    if (is_true(faults_.crashes)) restart_later(id);
    if (is_true(faults_.stops)) self.stopped_until = now() + between(0, 20 * second);
    if (is_true(self.is_cut ? 0.2 : faults_.cuts)) self.is_cut = !self.is_cut;
    if (is_true(self.is_slow ? 0.2 : faults_.slow_disks)) self.is_slow = !self.is_slow;
    if (is_true(self.is_full ? 0.2 : faults_.full_disks)) self.is_full = !self.is_full;
}

inline void storm::isolate(int id)
{
    if (is_healed_) return;
    tell(id, "alone is cut off");
    for (auto& each : nodes_) each.is_cut = each.config.self == id;
    if (is_true(faults_.crashes_in_rounds)) restart_later(static_cast<int>(draw() * count()));
    if (faults_.hunts_leaders) return;
    const auto length = between(faults_.round_length / 2, faults_.round_length);
    plan_alarm(now() + length, isolates, static_cast<int>(draw() * count()));
}

/// An administrator gives all members another list, one after the other.
inline void storm::change_list()
{
    if (is_healed_) return;
    next_members_ = at(0).config.members;
    next_members_[1].place += "0";
    for (int id = 0; id < count(); ++id) plan_alarm(now() + between(0, 20 * second), reloads, id);
}

inline void storm::reload(int id)
{
    tell(id, "gets another list");
    at(id).config.members = next_members_;
    if (!at(id).machine) return;
    crash(id);
    plan_alarm(now() + between(0, second), starts, id);
}

inline void storm::on_event(int id, const consensus_event& event)
{
    using kind = consensus_event::kind;
    if (event.what == kind::leads && faults_.hunts_leaders)
        plan_alarm(now() + between(0, between(0, 2 * second)), isolates, id);
    if (event.what == kind::asked) wishes_.push_back({id, event.member, event.number, 0});
    if (event.what == kind::stepped_down)
        std::erase_if(wishes_, [id](const wish& each) { return each.leader == id; });
    if (event.what != kind::agreed) return;
    const auto agreed = machine(id).agreed().switch_lsn;
    for (const auto& each : wishes_) {
        if (each.leader != id || each.mark != agreed) continue;
        machine(id).answer(each.member, each.number, "", local(at(id)));
        done_.push_back(each.mark);
    }
}

/// What administrators and the leader do.
inline void storm::work(int id)
{
    plan_alarm(now() + between(0, 2 * second), works, id);
    auto& self = at(id);
    if (!self.machine || now() < self.stopped_until) return;
    const auto present = local(self);
    if (is_true(faults_.proposals)) {
        machine(id).propose({.node = 0}, present + std::chrono::seconds(10), present);
        obey(id);
    }
    if (self.machine && machine(id).can_decide(present)) lead(id);
    if (self.machine && is_true(faults_.handovers)) {
        machine(id).leave(present, "it is shutting down", is_true(0.5));
        obey(id);
    }
}

/// One proposal, a step of a failover, or another small thing.
inline void storm::lead(int id)
{
    auto& self = machine(id);
    auto next = self.newest();
    const auto open = std::find_if(wishes_.begin(), wishes_.end(), [id](const wish& each) {
        return each.leader == id && each.mark == 0;
    });
    if (open != wishes_.end()) {
        auto granted = *open;
        wishes_.erase(open);
        next.servers.resize(3);
        next.servers[0] = {.is = agreed_server::standing::detached, .said_by = granted.member};
        granted.mark = decide(id, std::move(next));
        return wishes_.push_back(granted);
    }
    if (!is_true(faults_.decisions)) return;
    if (next.is_closed) {
        const bool is_over = self.agreed().id == next.id && self.grants_end() <= local(at(id));
        if (!is_over) return;
        ++next.memory.epoch;
        next.is_closed = false;
    } else if (is_true(0.3)) {
        next.is_closed = true;
    }
    decide(id, std::move(next));
}

}  // namespace pgtorii::ha::simulation
