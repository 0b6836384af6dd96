#pragma once

#include "ha/consensus/consensus.hpp"
#include "test/unit/ha/consensus/consensus_history.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <queue>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha::simulation {

/// Members of a watchdog that live together: the real consensus, encoding of messages and format
/// of the file; clocks, disks and a network that are a few numbers each. The same seed and the same
/// calls give the same events. After each event all promises are checked: `broken` is thrown.
class member_world {
public:
    struct disk {
        std::string file{};
        std::uint64_t term = 0;
        int vote = -1;
        state_id state{};
        bool is_damaged = false;  // or made from a damaged one, and not yet trusted again
    };
    struct node {
        consensus_config config{};
        std::unique_ptr<consensus> machine{};  // null: it doesn't run
        std::uint64_t life = 0;
        std::int64_t offset = 0;  // of its clock
        double rate = 1;
        disk is{}, will_be{};
        bool is_writing = false, is_slow = false, is_full = false, is_cut = false;
        bool is_deaf = false;  // its messages get out, and none comes in
        bool is_old = false;   // of the first release: no extension comes in or gets out
        instant stopped_until = 0;
        instant wakes_at = 0;                   // 0: it isn't planned
        std::uint64_t term = 0;                 // after its last event
        instant chosen_at = -second;            // by a leader that stops
        std::vector<instant> heard{};           // by member
        std::vector<instant> delivered{};       // by member: when its last message arrives there
        std::vector<consensus_event> events{};  // all since its start
    };
    /// Probabilities for each message.
    struct weather {
        double losses = 0, doubles = 0, delays = 0;
    };

    member_world(std::vector<consensus_config> configs, std::uint64_t seed,
                 consensus_rules rules = {})
        : chance_(seed),
          rules_(rules),
          history_(configs.size(), configs.front().takes_half_votes),
          nodes_(configs.size())
    {
        for (std::size_t id = 0; id < configs.size(); ++id) {
            auto& each = nodes_[id];
            each.config = std::move(configs[id]);
            each.offset = between(1000 * second, 1'000'000 * second);
            each.rate = 1 + each.config.times.drift * (2 * draw() - 1);
            each.heard.resize(nodes_.size());
            each.delivered.resize(nodes_.size());
        }
    }
    virtual ~member_world() = default;
    member_world(const member_world&) = delete;
    member_world& operator=(const member_world&) = delete;

    void start(int id);
    /// Of what was being written, the disk has all or nothing.
    void crash(int id);
    /// Each message takes up to `most` longer, and none overtakes another one, as with TCP.
    void slow_lines(instant most) { line_delay_ = most; }
    void run_until(instant end)
    {
        while (!events_.empty() && events_.top().at <= end) handle();
        now_ = end;
    }
    void run_for(instant length) { run_until(now_ + length); }
    /// To be called after each call to a machine.
    void obey(int id);
    /// The leader makes a small decision, or this one. Returns its mark.
    std::uint64_t decide(int id, agreed_state next);

    node& at(int id) { return nodes_[static_cast<std::size_t>(id)]; }
    consensus& machine(int id) { return *at(id).machine; }
    int count() const { return static_cast<int>(nodes_.size()); }
    instant now() const { return now_; }
    clock::time_point local(const node& of) const
    {
        const auto run = static_cast<std::int64_t>(static_cast<double>(now_) * of.rate);
        return clock::time_point{clock::duration{of.offset + run}};
    }
    /// Equal for equal histories.
    std::uint64_t trace() const { return trace_; }
    /// The one that can decide, or -1.
    int leader()
    {
        for (const auto& each : nodes_) {
            if (each.machine && each.machine->can_decide(local(each))) return each.config.self;
        }
        return -1;
    }
    /// One leads, all that run follow it, have its state, vote, and may write.
    bool is_well();
    /// What each member believes, a line each.
    std::string describe();

protected:
    virtual void on_event(int, const consensus_event&) {}
    /// A vote is being given, or the disk written.
    virtual void on_turn(int) {}
    virtual void on_alarm(int, int) {}
    void plan_alarm(instant when, int alarm, int id) { plan(when, what::alarm, id, {}, alarm); }

    double draw() { return static_cast<double>(chance_() >> 11) * 0x1p-53; }
    bool is_true(double probability) { return probability > 0 && draw() < probability; }
    instant between(instant least, instant most)
    {
        return least + static_cast<instant>(draw() * static_cast<double>(most - least));
    }
    void tell(int id, const std::string& text) const
    {
        if (traces_) std::cout << now_ / millisecond << " ms: " << id << " " << text << "\n";
    }

    std::mt19937_64 chance_;
    consensus_rules rules_;
    history history_;
    std::vector<node> nodes_;
    weather weather_;

private:
    enum class what : std::uint8_t { wake, message, written, alarm };
    struct event {
        instant at;
        std::uint64_t number;
        what kind;
        int node;
        std::uint64_t life;
        int alarm;
        std::vector<std::byte> bytes;
        bool operator<(const event& other) const
        {
            return at != other.at ? at > other.at : number > other.number;
        }
    };

    static instant real(const node& of, clock::time_point when)
    {
        constexpr instant longest = 1'000'000'000 * second;
        if (when == clock::time_point::max()) return longest;
        if (when == clock::time_point::min()) return 0;
        const auto run = static_cast<double>(when.time_since_epoch().count() - of.offset);
        return static_cast<instant>(std::ceil(run / of.rate));
    }
    void plan(instant when, what kind, int id, std::vector<std::byte> bytes = {}, int alarm = 0)
    {
        events_.push(
            {std::max(when, now_), ++event_count_, kind, id, at(id).life, alarm, std::move(bytes)});
    }
    void handle();
    void take_message(node& self, std::span<const std::byte> bytes);
    void obey_events(int id);
    void send(int id, const member_message& message);
    void check_sent(const disk& is, const member_message& message) const;
    void write(int id, std::string text);
    void check(int id);

    std::priority_queue<event> events_;
    std::uint64_t event_count_ = 0;
    std::uint64_t trace_ = 0;
    instant now_ = 0;
    instant line_delay_ = 0;
    const bool traces_ = std::getenv("PGTORII_TRACE") != nullptr;
};

/// So many members with the same settings.
inline std::vector<consensus_config> configs_of(int count)
{
    member_list members;
    for (int id = 0; id < count; ++id)
        members.push_back({.id = id, .place = "gate" + std::to_string(id) + ":9000:9999"});
    std::vector<consensus_config> configs;
    for (int id = 0; id < count; ++id) configs.push_back({.self = id, .members = members});
    return configs;
}

inline void member_world::handle()
{
    auto next = std::move(const_cast<event&>(events_.top()));  // pop() doesn't look at the bytes
    events_.pop();
    now_ = next.at;
    trace_ = (trace_ ^ static_cast<std::uint64_t>(now_)) * 0x100000001b3 + next.number;
    if (next.kind == what::alarm) return on_alarm(next.alarm, next.node);
    auto& self = at(next.node);
    const bool is_of_past = next.kind == what::written && next.life != self.life;
    if (!self.machine || is_of_past) return;
    if (now_ < self.stopped_until) {
        if (next.at == self.wakes_at) self.wakes_at = self.stopped_until;
        return plan(self.stopped_until, next.kind, next.node, std::move(next.bytes));
    }
    if (next.kind == what::wake) {
        if (next.at != self.wakes_at) return;
        self.wakes_at = 0;
        self.machine->tick(local(self));
    } else if (next.kind == what::written) {
        self.is_writing = false;
        const bool is_done = !self.is_full;
        if (is_done) self.is = self.will_be;
        self.machine->on_written(is_done, local(self));
    } else {
        take_message(self, next.bytes);
    }
    obey(next.node);
}

inline void member_world::take_message(node& self, std::span<const std::byte> bytes)
{
    const auto message = decode_member_message(bytes);
    demand(message.has_value(), "a message can't be read");
    self.heard[static_cast<std::size_t>(message->from)] = now_;
    if (std::holds_alternative<member_message::handover>(message->content) ||
        std::holds_alternative<member_message::succession>(message->content))
        self.chosen_at = now_;
    self.machine->on_message(*message, local(self));
}

inline void member_world::start(int id)
{
    auto& self = at(id);
    if (self.machine) return;
    tell(id, "starts");
    self.config.seed = chance_();
    self.events.clear();
    self.machine = std::make_unique<consensus>(self.config, read_consensus_memory(self.is.file),
                                               local(self), rules_);
    self.term = self.machine->term();
    obey(id);
}

inline void member_world::crash(int id)
{
    auto& self = at(id);
    if (!self.machine) return;
    tell(id, "crashes");
    self.machine.reset();
    ++self.life;
    if (std::exchange(self.is_writing, false) && is_true(0.5)) self.is = self.will_be;
    self.wakes_at = self.stopped_until = 0;
    history_.holds_grant(id, 0, 0, 0, now_);  // its sessions end; the address stays a moment
}

inline void member_world::obey(int id)
{
    auto& self = at(id);
    const auto life = self.life;
    if (self.machine->leaves()) check(id);  // a reaction to an event may end the lease
    obey_events(id);
    bool is_turn = false;
    for (const auto& each : self.machine->take_messages()) {
        const auto* const answer = std::get_if<member_message::answer>(&each.content);
        is_turn |= answer && answer->is_granted;
        send(id, each);
    }
    if (auto text = self.machine->take_write()) {
        write(id, std::move(*text));
        is_turn = true;
    }
    check(id);
    if (is_turn) on_turn(id);
    if (life != self.life) return;
    const auto wake = std::max(real(self, self.machine->wake_at()), now_) + 1;
    if (self.wakes_at != 0 && self.wakes_at <= wake) return;
    self.wakes_at = wake;
    plan(wake, what::wake, id);
}

inline void member_world::obey_events(int id)
{
    using kind = consensus_event::kind;
    auto& self = at(id);
    for (const auto& each : self.machine->take_events()) {
        tell(id, "event " + std::to_string(static_cast<int>(each.what)) + " of " +
                     std::to_string(each.member) + " in term " +
                     std::to_string(self.machine->term()) + " " + each.text);
        const auto& agreed = self.machine->agreed();
        if (each.what == kind::leads) history_.leads(id, self.machine->term());
        if (each.what == kind::agreed) history_.agrees(agreed.id, agreed.switch_lsn);
        on_event(id, each);
        self.events.push_back(each);
    }
}

inline void member_world::send(int id, const member_message& message)
{
    auto& self = at(id);
    const auto& other = at(message.to);
    check_sent(self.is, message);
    if (is_extension(message) && (self.is_old || other.is_old)) return;
    if (self.is_cut || other.is_cut || other.is_deaf || is_true(weather_.losses)) return;
    const int copies = is_true(weather_.doubles) ? 2 : 1;
    for (int i = 0; i < copies; ++i) {
        const auto latency = is_true(weather_.delays) ? between(0, 8 * second)
                                                      : between(millisecond / 10, 5 * millisecond);
        auto arrival = now_ + latency;
        if (line_delay_ > 0) {
            auto& last = self.delivered[static_cast<std::size_t>(message.to)];
            arrival = last = std::max(last, arrival + between(0, line_delay_));
        }
        plan(arrival, what::message, message.to, encode(message));
    }
}

inline void member_world::check_sent(const disk& is, const member_message& message) const
{
    if (const auto* vote = std::get_if<member_message::answer>(&message.content)) {
        const bool is_vote = vote->is_granted && vote->to == member_talk::question::kind::vote;
        demand(!is_vote || (is.term == message.term && is.vote == message.to),
               "I10: a vote is sent before it is on disk");
    }
    if (const auto* state = std::get_if<member_message::heartbeat_answer>(&message.content))
        demand(!state->counts || state->on_disk <= is.state, "I10: a state is not on disk");
}

inline void member_world::write(int id, std::string text)
{
    auto& self = at(id);
    const auto& memory = self.machine->memory();
    const bool is_damaged = self.is.is_damaged && memory.memory != recall::whole;
    self.will_be = {std::move(text), memory.term, memory.vote, memory.state.id, is_damaged};
    self.is_writing = true;
    const auto length = self.is_slow ? between(0, 4 * second) : between(0, 20 * millisecond);
    plan(now_ + length, what::written, id);
}

inline std::uint64_t member_world::decide(int id, agreed_state next)
{
    auto& self = at(id);
    const auto mark = next.switch_lsn = history_.decides(next.switch_lsn);
    const bool is_done = self.machine->decide(std::move(next), local(self));
    demand(is_done, "a leader with a lease can't decide");
    obey(id);
    return mark;
}

/// The promises that can be seen after each event.
inline void member_world::check(int id)
{
    auto& self = at(id);
    const auto& machine = *self.machine;
    history_.holds_lease(id, machine.term(), real(self, machine.lease_until()), now_);
    if (machine.memory().members.size() > 2 && !self.config.takes_half_votes) {
        history_.holds_grant(id, machine.term(), machine.agreed().memory.epoch,
                             real(self, machine.grant_until()), now_);
        if (machine.can_decide(local(self)))
            history_.counts_grants(id, real(self, machine.grants_end()), now_);
    }
    if (machine.term() == std::exchange(self.term, machine.term())) return;
    const bool stands = machine.present_role() == consensus::role::candidate;
    if (!stands || now_ < self.chosen_at + second) return;
    const auto heard = std::count_if(self.heard.begin(), self.heard.end(), [this](instant each) {
        return each > 0 && now_ < each + 3 * second;
    });
    demand(static_cast<std::size_t>(heard) + 1 >= machine.votes_needed(),
           "a member that is cut off raises the term");
}

inline bool member_world::is_well()
{
    const int leader = this->leader();
    return leader >= 0 && std::all_of(nodes_.begin(), nodes_.end(), [&](const node& each) {
               if (!each.machine) return false;
               const auto& machine = *each.machine;
               const auto present = local(each);
               const bool may_write = each.config.is_witness || machine.newest().is_closed ||
                                      machine.may_write(present);
               return may_write && machine.leader() == leader &&
                      machine.mute_reason(present).empty() &&
                      machine.agreed() == at(leader).machine->agreed() &&
                      machine.agreed() == machine.newest();
           });
}

inline std::string member_world::describe()
{
    const auto text_of = [](state_id id) {
        return std::to_string(id.term) + "/" + std::to_string(id.number);
    };
    std::string text;
    for (const auto& each : nodes_) {
        text += "\n  member " + std::to_string(each.config.self);
        if (!each.machine) {
            text += " doesn't run";
            continue;
        }
        const auto& machine = *each.machine;
        const auto present = local(each);
        text +=
            machine.can_decide(present) ? " leads" : " follows " + std::to_string(machine.leader());
        text += " in term " + std::to_string(machine.term()) + ", has " +
                text_of(machine.newest().id) + ", agreed " + text_of(machine.agreed().id) +
                (machine.newest().is_closed ? ", closed" : "") +
                (machine.may_write(present) ? ", writes" : "") +
                (each.stopped_until > now_ ? ", stands still" : "") + "; " +
                machine.mute_reason(present);
    }
    return text;
}

}  // namespace pgtorii::ha::simulation
