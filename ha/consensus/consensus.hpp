#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/consensus_config.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/consensus/member_message.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Something that the driver, the log or an administrator should know of.
struct consensus_event {
    enum class kind : std::uint8_t {
        leads,         ///< This member leads. It decides when lease_until() says so.
        stepped_down,  ///< It leads no more; `text` is why.
        follows,       ///< `member` leads.
        leader_lost,   ///< Nothing is heard of `member`, which led.
        left,          ///< `member` stops.
        agreed,        ///< agreed() has changed: a majority has it on disk.
        muted,         ///< This member doesn't vote; `text` is why.
        speaks,        ///< It votes again.
        list_differs,  ///< `member` has another list of members.
        asked,         ///< The leader should decide on `wanted`, and call answer().
        answered,      ///< A proposal of this member is over; `text` is why it is refused.
    };
    kind what;
    int member = -1;
    std::string text{};
    std::uint64_t number = 0;  ///< asked, answered: of the proposal.
    proposal wanted{};
};

/// What this member knows of another one.
struct peer_sight {
    int id = 0;
    clock::time_point heard_at{};  ///< The last message; the epoch of the clock: there was none.
    int priority = 1;
    bool is_witness = false;
    recall memory = recall::whole;
    bool has_same_list = true;
    bool has_left = false;          ///< It has said goodbye.
    clock::time_point rested_at{};  ///< When it said last that it waits for the others to stop.
    std::vector<server_report> reports{};
    clock::time_point reported_at{};  ///< The reports are at least so new.
    /// Nullopt until the node has sent one; a node of the first release never does.
    std::optional<member_message::status> status{};
    clock::time_point status_at{};  ///< When it arrived.

    availability state() const { return status ? status->state : availability::serving; }
};

/// One member's part in the agreement: who leads, and on which state all go on. Knows no socket,
/// file, timer or clock: whoever drives it tells it what happens, and when, and then takes what is
/// to be written and sent. The same events at the same moments always have the same effects.
///
/// It is Raft with one state in the place of the log, and with leases:
/// - A candidate asks whether it would be elected before it raises the term. A vote is on disk
///   before it is sent; it goes to none whose state is older than the voter's.
/// - A member that has heard the leader votes for no other one for times.election. It forgets that
///   promise when it is restarted: so it doesn't vote for as long after its start.
/// - The leader's lease is counted from when it sent the newest heartbeat that a majority has
///   answered. Any other leader needs the vote of one of them, and gets it only after the lease.
/// - A new leader writes the newest state again, with its own term. When a majority has that on
///   disk, all that was ever agreed is part of it.
/// - A gate writes to the primary only with a grant, which ends before the lease does.
/// - A leader that hands over releases all promises, also those that a restart has erased, but only
///   for its successor. The successor inherits the grants, or the leader revokes them first.
/// - A member without a trustworthy file votes only after all others have told it what they know.
///
/// Times are of a clock that never goes back, and that counts while the machine is suspended.
class consensus {
public:
    consensus(consensus_config config, consensus_memory remembered, clock::time_point now,
              consensus_rules rules = {});

    /// To be called at wake_at().
    void tick(clock::time_point now);
    /// `message` comes from the member that it names, and nobody has altered it.
    void on_message(const member_message& message, clock::time_point now);
    /// The write that was taken last has ended.
    void on_written(bool is_done, clock::time_point now);
    /// Why this member should not lead, now: its network, for example. Empty: it may.
    void on_flaw(std::string flaw, clock::time_point now);
    /// A node that is less available than another is not the first choice as leader. It stays
    /// eligible, because no node can write without a leader.
    void on_availability(availability state, clock::time_point now);
    availability own_availability() const { return availability_; }
    /// Whether this leader can hand over to a node that accepts clients, and that is not draining
    /// unless this node accepts none.
    bool has_successor(clock::time_point now) const;
    /// Whether all trusted_servers answer: takes_half_votes needs it.
    void on_trusted(bool do_answer) { trusted_answer_ = do_answer; }
    /// What this member sees of the servers: goes to the leader.
    void on_reports(std::vector<server_report> reports, clock::time_point now);
    /// As the leader: most members can't reach these servers. The others hear of it.
    void on_missed(server_set which) { missed_ = which; }
    /// What the leader has said last of that; none while there is no leader.
    server_set missed() const { return leader_ < 0 ? server_set{} : missed_; }

    /// The leader decides: `next` takes the place of newest(); its id and cluster are set here.
    /// The event `agreed` follows, or `stepped_down`. False: this member can't decide now. Another
    /// epoch needs grants_end() in the past.
    [[nodiscard]] bool decide(agreed_state next, clock::time_point now);
    /// Asks whoever leads. The event `answered` follows, at the latest at `until`.
    std::uint64_t propose(proposal wanted, clock::time_point until, clock::time_point now);
    /// The leader's answer to `asked`. Empty: it is agreed.
    void answer(int member, std::uint64_t number, const std::string& refusal,
                clock::time_point now);
    /// Begins to hand the leadership to another node; leaves() is true until that is over. The
    /// lease can end at any moment from now on, so the virtual IP must have been released. The
    /// other nodes keep their grants, and so does this one if `keeps_serving`. Does nothing in a
    /// follower.
    void leave(clock::time_point now, std::string why = "it is shutting down",
               bool keeps_serving = false);
    bool leaves() const { return departure_.has_value(); }
    /// Reports whether this node, as the leader, fails to set the virtual IP at present.
    void on_vip(bool has_failed, clock::time_point now);
    /// Whether this leader can't set the virtual IP, and another node should try. A node that has
    /// failed in the same series doesn't count, so the last one to try remains the leader.
    bool should_leave_for_vip(clock::time_point now) const;
    /// The process ends: nobody has to wait until it is silent.
    void say_goodbye(clock::time_point now);
    /// All members are to stop, and this one has no clients left: to be said again and again until
    /// the others have none.
    void say_rest(clock::time_point now);
    /// `content` in this member's name, for what is not the consensus's own.
    member_message message_to(int to, member_message::body content) const;

    /// To be sent now; each may get lost.
    std::vector<member_message> take_messages() { return std::exchange(messages_, {}); }
    /// To be written now, in the place of the last file and safe from a crash, before on_written().
    std::optional<std::string> take_write();
    std::vector<consensus_event> take_events() { return std::exchange(events_, {}); }
    clock::time_point wake_at() const;

    enum class role : std::uint8_t { follower, asking, candidate, leader };
    role present_role() const { return role_; }
    int leader() const { return leader_; }  ///< -1: not known.
    std::uint64_t term() const { return memory_.term; }
    /// This member is the only leader until then, on its own clock. In the past: it is none.
    clock::time_point lease_until() const;
    bool can_decide(clock::time_point now) const { return now < lease_until(); }
    /// Whether this gate may write to the primary of agreed().
    bool may_write(clock::time_point now) const;
    /// Until when it may, if nothing comes in between.
    clock::time_point grant_until() const;
    /// When the last grant ends that this leader has given or inherited, its own one not counted.
    clock::time_point grants_end() const;
    /// The last state that a majority was known to have; number 0: none since the start.
    const agreed_state& agreed() const { return agreed_; }
    /// The newest state that this member has; it may not be agreed on.
    const agreed_state& newest() const { return memory_.state; }
    const consensus_memory& memory() const { return memory_; }
    /// Why this member doesn't vote; empty: it does.
    std::string mute_reason(clock::time_point now) const;
    /// How many have to agree now.
    std::size_t votes_needed() const;
    /// What is known of the others; not of oneself.
    std::vector<peer_sight> peers() const;
    /// It has been heard of within two elections, and has not said goodbye.
    bool is_there(const peer_sight& peer, clock::time_point now) const;
    /// It has gone, or waits for the others to stop.
    bool is_at_rest(const peer_sight& peer, clock::time_point now) const;
    /// What on_reports() was told, and when.
    const std::vector<server_report>& reports() const { return reports_; }
    clock::time_point reported_at() const { return reported_at_; }
    int self() const { return config_.self; }
    const std::string& flaw() const { return flaw_; }
    /// It knows what it has promised, and who the members are.
    bool is_certain() const { return memory_.memory == recall::whole && memory_.is_settled; }

private:
    struct peer {
        peer_sight sight;
        bool has_told = false;         // what it knows, since this member began to ask
        bool is_founder = false;       // it had never taken part in an election then
        bool has_granted = false;      // in this round
        bool is_lost = false;          // it led, and has said nothing since it was missed
        clock::time_point answered{};  // when the newest heartbeat was sent that it answered
        clock::time_point replied{};   // the same, even if the answer was no promise
        state_id on_disk{};
        state_id confirmed{};                // the same, when it votes
        clock::time_point grant_asked_at{};  // on its clock
        clock::time_point grant_sent_at{};   // the newest heartbeat that had one
        clock::time_point grant_until = clock::time_point::min();
    };
    /// A proposal of this member.
    struct request {
        std::uint64_t number;
        proposal wanted;
        clock::time_point until;
    };
    /// A proposal that the leader has got.
    struct ticket {
        int member;
        std::uint64_t number;
        bool is_answered = false;
        std::string refusal{};
    };
    /// A handover that is under way.
    struct departure {
        enum class step : std::uint8_t {
            polling,   // a heartbeat finds out which nodes are running
            renewing,  // a second one gives them grants of full length
            revoking,  // the successor can't inherit grants; the lease is over
        };
        std::string reason;
        bool keeps_serving;
        clock::time_point begun;
        clock::time_point polled_at{};  // when the heartbeat of this step was sent
        step at = step::polling;
    };
    using question = member_message::question;

    void begin(clock::time_point now);
    void finish();
    peer* find(int id);
    bool is_alone() const { return config_.members.size() == 1; }
    std::size_t silent_count() const;
    void send(int to, member_message::body content);
    void tell(consensus_event::kind what, int member = -1, std::string text = {});

    // Memory and disk.
    void note_change() { is_changed_ = true; }
    bool is_on_disk(std::uint64_t term, int vote) const;
    void raise_term(std::uint64_t term);
    void adopt(const agreed_state& state);
    void pay_debts();

    // Who may vote: consensus_memory.cpp.
    void compare_lists();
    void look_around();
    void settle();
    std::string doubt() const;
    void forget();
    bool votes(std::uint64_t released = 0) const;
    bool is_foreign(const member_message& from) const;

    // Elections: consensus_election.cpp.
    void on(const member_message& from, const question& what);
    void on(const member_message& from, const member_message::answer& what);
    bool would_vote(const member_message& from, const question& what) const;
    bool is_promised(std::uint64_t released) const;
    bool may_stand(std::uint64_t released = 0) const;
    bool is_first_choice() const;
    clock::duration some(clock::duration most);
    void stand_later();
    bool gives_way();
    void ask_whether();
    void stand(std::uint64_t released);
    void ask_for_votes();
    void count_votes();

    // Leading and following: consensus_leading.cpp.
    void on(const member_message& from, const member_message::heartbeat& what);
    void on(const member_message& from, const member_message::heartbeat_answer& what);
    void lead();
    void step_down(const std::string& why);
    void follow(int leader);
    void lose_leader();
    void send_heartbeats();
    void send_heartbeat(peer& to);
    void check_leadership();
    void answer_heartbeat();
    void take_grant(const member_message::heartbeat& from);
    bool uses_grants() const { return config_.members.size() > 2 && !config_.takes_half_votes; }
    bool gives_grants() const;
    clock::time_point answered_by_majority() const;
    void extend_lease();
    void agree_if_written();
    void agree();

    // Handing over: consensus_handover.cpp.
    void on(const member_message& from, const member_message::handover& what);
    void on(const member_message& from, const member_message::succession& what);
    void on(const member_message& from, const member_message::status& what);
    void send_status();
    bool is_revoking() const { return departure_ && departure_->at == departure::step::revoking; }
    bool can_succeed(const peer& other) const;
    const peer* best_successor() const;
    void enter(departure::step next);
    void hand_over();
    void send_succession(int to);

    // Proposals: consensus_proposals.cpp.
    void on(const member_message& from, const member_message::proposal_request& what);
    void on(const member_message& from, const member_message::proposal_answer& what);
    void on(const member_message& from, const member_message::farewell& what);
    void on(const member_message& from, const member_message::rest& what);
    /// These are not for the consensus: see member_orders.
    void on(const member_message&, const member_message::order&) {}
    void on(const member_message&, const member_message::order_answer&) {}
    void pass_on_requests();
    void take_proposal(int member, const member_message::proposal_request& what);
    void send_answer(const ticket& about);
    void end_request(std::uint64_t number, const std::string& refusal);

    consensus_config config_;
    consensus_rules rules_;
    std::uint64_t list_;  // fingerprint of the members
    std::vector<peer> peers_;
    std::mt19937_64 chance_;
    clock::time_point now_;
    clock::time_point started_;

    consensus_memory memory_;  // as it is to be on disk
    bool is_changed_ = false;  // since the last write was taken
    bool is_writing_ = false;
    struct {
        std::uint64_t term = 0;
        int vote = -1;
        state_id state{};
    } written_, on_disk_;  // what is being written, and what is there for certain
    bool has_disk_ = true;
    clock::time_point write_at_{};  // not before, after a failure

    role role_ = role::follower;
    int leader_ = -1;
    clock::time_point heard_at_{};        // the leader
    clock::time_point promised_until_{};  // no vote before that ...
    std::uint64_t promised_term_ = 0;     // ... unless the leader of this term has released it
    clock::time_point votes_from_{};
    clock::time_point stand_at_{};
    bool stands_first_ = false;
    clock::time_point asked_at_{};  // the last round of questions, for a look or a vote
    clock::time_point look_at_{};
    clock::time_point looks_since_{};  // answers to older ones don't count
    std::uint64_t released_ = 0;
    int vote_owed_ = -1;  // to this candidate, when the vote is on disk
    clock::time_point vote_asked_at_{};
    std::string flaw_;
    availability availability_ = availability::serving;
    bool trusted_answer_ = true;
    bool was_mute_ = false;

    agreed_state agreed_;
    bool is_ready_ = false;  // a majority has the leader's state
    clock::time_point led_since_{};
    clock::time_point beat_at_{};
    clock::time_point sent_at_{};       // the last heartbeat
    clock::time_point confirmed_at_{};  // when the newest was sent that a majority has answered
    clock::time_point lease_until_ = clock::time_point::min();
    std::optional<departure> departure_;
    member_set inherited_holders_;         // these nodes may have a grant of the predecessor ...
    clock::time_point inherited_until_{};  // ... until then
    std::optional<member_message::status> sent_status_;  // nullopt: it is due
    std::optional<clock::time_point> vip_failed_at_;  // the last failure, unless a success followed
    std::optional<clock::time_point> vip_failing_since_;  // as the leader of this term

    clock::time_point beat_heard_{};  // when the newest heartbeat was sent, on the leader's clock
    clock::time_point grant_until_ = clock::time_point::min();
    std::uint64_t grant_epoch_ = 0;
    std::vector<server_report> reports_;
    server_set missed_{};
    bool has_left_ = false;  // has said goodbye: a word behind it would take it back
    clock::time_point reported_at_{};

    std::uint64_t last_request_ = 0;
    std::vector<request> requests_;
    std::vector<ticket> tickets_;

    std::vector<member_message> messages_;
    std::vector<consensus_event> events_;
};

}  // namespace pgtorii::ha
