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

/// Simulates watchdog nodes with the real consensus, message encoding and file format, and with
/// simple models of clocks, disks and the network. The same seed and calls give the same events.
/// All invariants are checked after each event, and a violation throws `invariant_violation`.
class watchdog_simulator {
public:
    struct disk {
        std::string file{};
        std::uint64_t term = 0;
        int vote = -1;
        state_id state{};
        bool is_damaged = false;  // stays set until the node trusts its file again
    };
    struct node {
        consensus_config config{};
        std::unique_ptr<consensus> machine{};  // null if the node is not running
        std::uint64_t incarnation = 0;
        std::int64_t offset = 0;  // of the node's clock from the simulation's, in nanoseconds
        double rate = 1;
        disk storage{}, pending_disk{};
        bool is_writing = false, is_slow = false, is_disk_full = false, is_isolated = false;
        bool drops_incoming = false;  // the node sends messages, but receives none
        bool is_old_release = false;  // the first release, which has no extension messages
        instant stopped_until = 0;
        instant wakes_at = 0;                   // 0 if no wakeup is scheduled
        std::uint64_t term = 0;                 // after its last event
        instant chosen_at = -second;            // when a leader last handed over to this node
        std::vector<instant> received{};        // by peer: when its last message arrived
        std::vector<instant> delivered{};       // by peer: when the last message to it will arrive
        std::vector<consensus_event> events{};  // all since its start
    };
    /// Probabilities for each message.
    struct network_faults {
        double losses = 0, duplicates = 0, delays = 0;
    };

    watchdog_simulator(std::vector<consensus_config> configs, std::uint64_t seed,
                       consensus_rules rules = {})
        : random_(seed),
          rules_(rules),
          history_(configs.size(), configs.front().allows_half_votes),
          nodes_(configs.size())
    {
        for (std::size_t id = 0; id < configs.size(); ++id) {
            auto& each = nodes_[id];
            each.config = std::move(configs[id]);
            each.offset = between(1000 * second, 1'000'000 * second);
            each.rate = 1 + each.config.times.drift * (2 * draw() - 1);
            each.received.resize(nodes_.size());
            each.delivered.resize(nodes_.size());
        }
    }
    virtual ~watchdog_simulator() = default;
    watchdog_simulator(const watchdog_simulator&) = delete;
    watchdog_simulator& operator=(const watchdog_simulator&) = delete;

    void start(int id);
    /// Kills a node. A write in progress reaches the disk completely or not at all.
    void crash(int id);
    /// Each message takes up to `most` longer, and none overtakes another one, as with TCP.
    void slow_connections(instant most) { connection_delay_ = most; }
    void run_until(instant end)
    {
        while (!events_.empty() && events_.top().at <= end) handle_next_event();
        now_ = end;
    }
    void run_for(instant length) { run_until(now_ + length); }
    /// Processes the events, messages and writes of a node. Call it after each call to its state
    /// machine.
    void process_output(int id);
    /// Lets the leader decide on the state `next`. Returns that state's serial number.
    std::uint64_t decide(int id, agreed_state next);

    node& at(int id) { return nodes_[static_cast<std::size_t>(id)]; }
    consensus& machine(int id) { return *at(id).machine; }
    int count() const { return static_cast<int>(nodes_.size()); }
    instant now() const { return now_; }
    /// Returns the current time on the node's own, drifting clock.
    clock::time_point local(const node& of) const
    {
        const auto run = static_cast<std::int64_t>(static_cast<double>(now_) * of.rate);
        return clock::time_point{clock::duration{of.offset + run}};
    }
    /// Returns a hash of all events so far.
    std::uint64_t event_hash() const { return event_hash_; }
    /// Returns the node that can make decisions, or -1.
    int leader()
    {
        for (const auto& each : nodes_) {
            if (each.machine && each.machine->can_decide(local(each))) return each.config.self;
        }
        return -1;
    }
    /// Returns whether all nodes run, follow one leader, have its state, vote, and may write.
    bool is_healthy();
    /// Returns one line about the state of each node.
    std::string describe();

protected:
    virtual void on_event(int, const consensus_event&) {}
    /// Called when a node grants a vote or begins a disk write.
    virtual void on_vote_or_write(int) {}
    virtual void on_alarm(int, int) {}
    virtual bool can_talk(int, int) const { return true; }
    void schedule_alarm(instant when, int alarm, int id)
    {
        schedule_event(when, what::alarm, id, {}, alarm);
    }

    double draw() { return static_cast<double>(random_() >> 11) * 0x1p-53; }
    bool with_probability(double probability) { return probability > 0 && draw() < probability; }
    instant between(instant least, instant most)
    {
        return least + static_cast<instant>(draw() * static_cast<double>(most - least));
    }
    void print_trace(int id, const std::string& text) const
    {
        if (traces_) std::cout << now_ / millisecond << " ms: " << id << " " << text << "\n";
    }

    std::mt19937_64 random_;
    consensus_rules rules_;
    history history_;
    std::vector<node> nodes_;
    network_faults network_faults_;

private:
    enum class what : std::uint8_t { wake, message, written, alarm };
    struct event {
        instant at;
        std::uint64_t number;
        what kind;
        int node;
        std::uint64_t incarnation;
        int alarm;
        std::vector<std::byte> bytes;
        bool operator<(const event& other) const
        {
            return at != other.at ? at > other.at : number > other.number;
        }
    };

    static instant simulation_time_of(const node& of, clock::time_point when)
    {
        constexpr instant longest = 1'000'000'000 * second;
        if (when == clock::time_point::max()) return longest;
        if (when == clock::time_point::min()) return 0;
        const auto run = static_cast<double>(when.time_since_epoch().count() - of.offset);
        return static_cast<instant>(std::ceil(run / of.rate));
    }
    void schedule_event(instant when, what kind, int id, std::vector<std::byte> bytes = {},
                        int alarm = 0)
    {
        events_.push({std::max(when, now_), ++event_count_, kind, id, at(id).incarnation, alarm,
                      std::move(bytes)});
    }
    void handle_next_event();
    void take_message(node& self, std::span<const std::byte> bytes);
    void process_events(int id);
    void send(int id, const watchdog_message& message);
    void check_sent(const disk& storage, const watchdog_message& message) const;
    void write(int id, std::string text);
    void check(int id);

    std::priority_queue<event> events_;
    std::uint64_t event_count_ = 0;
    std::uint64_t event_hash_ = 0;
    instant now_ = 0;
    instant connection_delay_ = 0;
    const bool traces_ = std::getenv("PGTORII_TRACE") != nullptr;
};

/// Returns the configurations of `count` nodes with the same settings.
inline std::vector<consensus_config> configs_of(int count)
{
    watchdog_node_list members;
    for (int id = 0; id < count; ++id)
        members.push_back({.id = id, .endpoint = "gate" + std::to_string(id) + ":9000:9999"});
    std::vector<consensus_config> configs;
    for (int id = 0; id < count; ++id) configs.push_back({.self = id, .members = members});
    return configs;
}

inline void watchdog_simulator::handle_next_event()
{
    auto next = std::move(const_cast<event&>(events_.top()));  // pop() doesn't look at the bytes
    events_.pop();
    now_ = next.at;
    event_hash_ = (event_hash_ ^ static_cast<std::uint64_t>(now_)) * 0x100000001b3 + next.number;
    if (next.kind == what::alarm) return on_alarm(next.alarm, next.node);
    auto& self = at(next.node);
    const bool is_before_crash = next.kind == what::written && next.incarnation != self.incarnation;
    if (!self.machine || is_before_crash) return;
    if (now_ < self.stopped_until) {
        if (next.at == self.wakes_at) self.wakes_at = self.stopped_until;
        return schedule_event(self.stopped_until, next.kind, next.node, std::move(next.bytes));
    }
    if (next.kind == what::wake) {
        if (next.at != self.wakes_at) return;
        self.wakes_at = 0;
        self.machine->tick(local(self));
    } else if (next.kind == what::written) {
        self.is_writing = false;
        const bool is_done = !self.is_disk_full;
        if (is_done) self.storage = self.pending_disk;
        self.machine->on_written(is_done, local(self));
    } else {
        take_message(self, next.bytes);
    }
    process_output(next.node);
}

inline void watchdog_simulator::take_message(node& self, std::span<const std::byte> bytes)
{
    const auto message = decode_watchdog_message(bytes);
    require_invariant(message.has_value(), "a message can't be read");
    self.received[static_cast<std::size_t>(message->from)] = now_;
    if (std::holds_alternative<watchdog_message::handover>(message->content) ||
        std::holds_alternative<watchdog_message::succession>(message->content))
        self.chosen_at = now_;
    self.machine->on_message(*message, local(self));
}

inline void watchdog_simulator::start(int id)
{
    auto& self = at(id);
    if (self.machine) return;
    print_trace(id, "starts");
    self.config.seed = random_();
    self.events.clear();
    self.machine = std::make_unique<consensus>(
        self.config, read_persistent_state(self.storage.file), local(self), rules_);
    self.term = self.machine->term();
    process_output(id);
}

inline void watchdog_simulator::crash(int id)
{
    auto& self = at(id);
    if (!self.machine) return;
    print_trace(id, "crashes");
    self.machine.reset();
    ++self.incarnation;
    if (std::exchange(self.is_writing, false) && with_probability(0.5))
        self.storage = self.pending_disk;
    self.wakes_at = self.stopped_until = 0;
    history_.holds_grant(id, 0, 0, 0, now_);  // its sessions end, but the virtual IP lingers
}

inline void watchdog_simulator::process_output(int id)
{
    auto& self = at(id);
    const auto incarnation = self.incarnation;
    if (self.machine->is_handing_over()) check(id);  // a reaction to an event may end the lease
    process_events(id);
    bool votes_or_writes = false;
    for (const auto& each : self.machine->take_messages()) {
        const auto* const answer = std::get_if<watchdog_message::answer>(&each.content);
        votes_or_writes |= answer && answer->is_granted;
        send(id, each);
    }
    if (auto text = self.machine->take_write()) {
        write(id, std::move(*text));
        votes_or_writes = true;
    }
    check(id);
    if (votes_or_writes) on_vote_or_write(id);
    if (incarnation != self.incarnation) return;
    const auto wake = std::max(simulation_time_of(self, self.machine->wake_at()), now_) + 1;
    if (self.wakes_at != 0 && self.wakes_at <= wake) return;
    self.wakes_at = wake;
    schedule_event(wake, what::wake, id);
}

inline void watchdog_simulator::process_events(int id)
{
    using kind = consensus_event::kind;
    auto& self = at(id);
    for (const auto& each : self.machine->take_events()) {
        print_trace(id, "event " + std::to_string(static_cast<int>(each.what)) + " of " +
                            std::to_string(each.member) + " in term " +
                            std::to_string(self.machine->term()) + " " + each.text);
        const auto& agreed = self.machine->agreed();
        if (each.what == kind::leads) history_.leads(id, self.machine->term());
        if (each.what == kind::agreed) history_.record_agreement(agreed.id, agreed.switch_lsn);
        on_event(id, each);
        self.events.push_back(each);
    }
}

inline void watchdog_simulator::send(int id, const watchdog_message& message)
{
    auto& self = at(id);
    const auto& other = at(message.to);
    check_sent(self.storage, message);
    if (is_extension(message) && (self.is_old_release || other.is_old_release)) return;
    if (self.is_isolated || other.is_isolated || other.drops_incoming ||
        !can_talk(id, message.to) || with_probability(network_faults_.losses))
        return;
    const int copies = with_probability(network_faults_.duplicates) ? 2 : 1;
    for (int i = 0; i < copies; ++i) {
        const auto latency = with_probability(network_faults_.delays)
                                 ? between(0, 8 * second)
                                 : between(millisecond / 10, 5 * millisecond);
        auto arrival = now_ + latency;
        if (connection_delay_ > 0) {
            auto& last = self.delivered[static_cast<std::size_t>(message.to)];
            arrival = last = std::max(last, arrival + between(0, connection_delay_));
        }
        schedule_event(arrival, what::message, message.to, encode(message));
    }
}

inline void watchdog_simulator::check_sent(const disk& storage,
                                           const watchdog_message& message) const
{
    if (const auto* vote = std::get_if<watchdog_message::answer>(&message.content)) {
        const bool is_vote =
            vote->is_granted && vote->to == watchdog_protocol::election_request::kind::vote;
        require_invariant(!is_vote || (storage.term == message.term && storage.vote == message.to),
                          "I10: a vote is sent before it is on disk");
    }
    if (const auto* state = std::get_if<watchdog_message::heartbeat_answer>(&message.content))
        require_invariant(!state->is_voter || state->on_disk <= storage.state,
                          "I10: a state is not on disk");
}

inline void watchdog_simulator::write(int id, std::string text)
{
    auto& self = at(id);
    const auto& memory = self.machine->memory();
    const bool is_damaged = self.storage.is_damaged && memory.memory != file_condition::intact;
    self.pending_disk = {std::move(text), memory.term, memory.vote, memory.state.id, is_damaged};
    self.is_writing = true;
    const auto length = self.is_slow ? between(0, 4 * second) : between(0, 20 * millisecond);
    schedule_event(now_ + length, what::written, id);
}

inline std::uint64_t watchdog_simulator::decide(int id, agreed_state next)
{
    auto& self = at(id);
    const auto mark = next.switch_lsn = history_.record_decision(next.switch_lsn);
    const bool is_done = self.machine->decide(std::move(next), local(self));
    require_invariant(is_done, "a leader with a lease can't decide");
    process_output(id);
    return mark;
}

/// Checks the invariants that must hold after each event.
inline void watchdog_simulator::check(int id)
{
    auto& self = at(id);
    const auto& machine = *self.machine;
    history_.holds_lease(id, machine.term(), simulation_time_of(self, machine.lease_until()), now_);
    if (machine.memory().members.size() > 2 && !self.config.allows_half_votes) {
        history_.holds_grant(id, machine.term(), machine.agreed().memory.epoch,
                             simulation_time_of(self, machine.grant_until()), now_);
        if (machine.can_decide(local(self)))
            history_.check_grants_known(id, simulation_time_of(self, machine.grants_end()), now_);
    }
    if (machine.term() == std::exchange(self.term, machine.term())) return;
    const bool became_candidate = machine.current_role() == consensus::role::candidate;
    if (!became_candidate || now_ < self.chosen_at + second) return;
    const auto received =
        std::count_if(self.received.begin(), self.received.end(),
                      [this](instant each) { return each > 0 && now_ < each + 3 * second; });
    require_invariant(static_cast<std::size_t>(received) + 1 >= machine.votes_needed(),
                      "a member that is cut off raises the term");
}

inline bool watchdog_simulator::is_healthy()
{
    const int leader = this->leader();
    return leader >= 0 && std::all_of(nodes_.begin(), nodes_.end(), [&](const node& each) {
               if (!each.machine) return false;
               const auto& machine = *each.machine;
               const auto present = local(each);
               const bool may_write = each.config.is_witness || machine.newest().is_closed ||
                                      machine.may_write(present);
               return may_write && machine.leader() == leader &&
                      machine.no_vote_reason(present).empty() &&
                      machine.agreed() == at(leader).machine->agreed() &&
                      machine.agreed() == machine.newest();
           });
}

inline std::string watchdog_simulator::describe()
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
                machine.no_vote_reason(present);
    }
    return text;
}

}  // namespace pgtorii::ha::simulation
