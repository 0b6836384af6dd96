#pragma once

#include "core/base/clock.hpp"
#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/consensus_config.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/consensus/watchdog_message.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// An event that the consensus reports to its driver, to be acted on or logged.
struct consensus_event {
    enum class kind : std::uint8_t {
        leads,              ///< This node was elected. It may decide once it has a lease.
        stepped_down,       ///< This node is no longer the leader; `text` is the reason.
        follows,            ///< `member` is the new leader.
        leader_lost,        ///< The heartbeats of the leader `member` have timed out.
        left,               ///< `member` is shutting down.
        agreed,             ///< agreed() has changed: a majority has it on disk.
        voting_suspended,   ///< This node cannot vote; `text` is the reason.
        voting_resumed,     ///< This node can vote again.
        node_list_differs,  ///< `member` has a different list of watchdog nodes.
        proposal_received,  ///< The leader should decide on `wanted`, and call answer().
        proposal_ended,     ///< A proposal of this node has ended; `text` is its error, if any.
    };
    kind what;
    /// The ID of the watchdog node that the event is about.
    int member = -1;
    std::string text{};
    std::uint64_t number = 0;  ///< The number of the proposal, in events about proposals.
    proposal wanted{};
};

/// This node's knowledge of another watchdog node.
struct peer_status {
    int id = 0;
    clock::time_point last_contact{};  ///< When its last message arrived; zero if none has.
    int priority = 1;
    bool is_witness = false;
    file_condition memory = file_condition::intact;  ///< The condition of its state file.
    /// Whether the peer is configured with the same watchdog nodes as this one.
    bool has_same_node_list = true;
    bool has_left = false;           ///< It has announced its shutdown.
    clock::time_point drained_at{};  ///< When it last announced that it has no clients left.
    std::vector<server_report> reports{};
    clock::time_point reported_at{};  ///< The reports were sent no earlier than this.
    /// Whether the peer can vote and lead. Nullopt until it has sent a status message, which the
    /// first release never does.
    std::optional<watchdog_message::status> status{};
    clock::time_point status_at{};  ///< When `status` arrived.

    availability state() const { return status ? status->state : availability::serving; }
};

/// One watchdog node's state machine for leader election and state replication. It uses no socket,
/// file, timer or clock: the driver passes in events with their times, and then takes the pending
/// writes and messages. The machine is deterministic.
///
/// The algorithm is Raft, with a single state instead of a log, and with leases:
/// - A candidate runs a pre-vote before it raises the term. A vote is on disk before it is sent,
///   and never goes to a candidate whose state is older than the voter's.
/// - A node that receives a heartbeat promises not to vote for another leader for times.election. A
///   restart erases that promise, so a node does not vote for as long after it starts.
/// - The leader's lease runs from the send time of the newest heartbeat that a majority has
///   acknowledged. Another leader needs the vote of one of those nodes, and gets it only after the
///   lease has expired.
/// - A new leader rewrites the newest state with its own term. Once a majority has stored that
///   state, it includes every earlier decision.
/// - A node's clients write to the primary only under a grant: a permission from the leader that
///   expires before the lease does.
/// - A leader that hands over releases all promises, also those that a restart has erased, but only
///   for its successor. The successor inherits the grants, or the leader revokes them first.
/// - A node without a trustworthy state file votes only after all peers have sent their terms and
///   states.
///
/// All times come from a monotonic clock that keeps running while the machine is suspended.
class consensus {
public:
    consensus(consensus_config config, persistent_state stored, clock::time_point now,
              consensus_rules rules = {});

    /// Runs the timers. Call it at wake_at().
    void tick(clock::time_point now);
    /// Handles a message. The caller has verified its sender and its integrity.
    void on_message(const watchdog_message& message, clock::time_point now);
    /// Reports the outcome of the write that take_write() last returned.
    void on_written(bool is_done, clock::time_point now);
    /// Sets the reason why this node must not lead, such as a network failure. An empty reason
    /// makes the node eligible again.
    void set_ineligible(std::string ineligible_reason, clock::time_point now);
    /// A node that is less available than another is not the first choice as leader. It stays
    /// eligible, because no node can write without a leader.
    void on_availability(availability state, clock::time_point now);
    availability own_availability() const { return availability_; }
    /// Whether this leader can hand over to a node that accepts clients, and that is not draining
    /// unless this node accepts none. A draining leader ignores nodes that would hand the
    /// leadership back because they cannot reach the primary.
    bool has_successor(clock::time_point now) const;
    /// Whether this leader can hand over to a node that accepts clients and reaches `server`, by a
    /// probe that began at `since` or later.
    bool has_successor_that_reaches(int server, clock::time_point since,
                                    clock::time_point now) const;
    /// Reports whether all trusted_servers respond, which allows_half_votes requires.
    void on_trusted_servers_checked(bool all_respond) { trusted_servers_respond_ = all_respond; }
    /// Sets this node's health check results, which are sent to the leader.
    void on_reports(std::vector<server_report> reports, clock::time_point now);
    /// Sets the servers that most nodes cannot reach. The leader sends them with its heartbeats.
    void set_unreachable(server_set which) { unreachable_servers_ = which; }
    /// Returns the servers that the leader last declared unreachable; none if there is no leader.
    server_set unreachable_servers() const
    {
        return leader_ < 0 ? server_set{} : unreachable_servers_;
    }

    /// Replaces the replicated state, newest(), with `next`, after setting its id and cluster. The
    /// event `agreed` or `stepped_down` follows. Returns false if this node is not a leader that
    /// can decide now. The epoch may change only after grants_end().
    [[nodiscard]] bool decide(agreed_state next, clock::time_point now);
    /// Sends a proposal to the leader and returns its number. The event `proposal_ended` follows by
    /// `until` at the latest.
    std::uint64_t propose(proposal wanted, clock::time_point until, clock::time_point now);
    /// Answers the event `proposal_received` on the leader. An empty `refusal` means success.
    void answer(int member, std::uint64_t number, const std::string& refusal,
                clock::time_point now);
    /// Begins to hand the leadership to another node; is_handing_over() is true until that is over.
    /// The lease can end at any moment from now on, so the virtual IP must have been released. The
    /// other nodes keep their write grants, and so does this one if `keeps_serving`. Does nothing
    /// in a follower.
    void leave(clock::time_point now, std::string why = "it is shutting down",
               bool keeps_serving = false);
    bool is_handing_over() const { return handover_.has_value(); }
    /// Reports whether this node, as the leader, fails to set the virtual IP at present.
    void on_vip_result(bool has_failed, clock::time_point now);
    /// Whether this leader can't set the virtual IP, and another node should try. A node that has
    /// failed to set it recently doesn't count, so the last one to try remains the leader.
    bool should_step_down_for_vip(clock::time_point now) const;
    /// Announces that this process is exiting, so that the peers need not wait for a timeout.
    void announce_shutdown(clock::time_point now);
    /// Announces during a cluster-wide shutdown that this node has no clients left. Call it
    /// repeatedly until the peers have none either.
    void announce_drained(clock::time_point now);
    /// Adds this node's header to `content`, for messages that are sent outside the consensus.
    watchdog_message message_to(int to, watchdog_message::body content) const;

    /// Returns the messages to send now. The network may lose any of them.
    std::vector<watchdog_message> take_messages() { return std::exchange(messages_, {}); }
    /// Returns the new contents of the state file, if a write is due. The caller replaces the file
    /// durably, and then calls on_written().
    std::optional<std::string> take_write();
    std::vector<consensus_event> take_events() { return std::exchange(events_, {}); }
    clock::time_point wake_at() const;

    enum class role : std::uint8_t { follower, pre_candidate, candidate, leader };
    role current_role() const { return role_; }
    int leader() const { return leader_; }  ///< Returns -1 if no leader is known.
    std::uint64_t term() const { return persistent_.term; }
    /// Returns the end of this node's leader lease, on its own clock; a past time if it has none.
    clock::time_point lease_until() const;
    bool can_decide(clock::time_point now) const { return now < lease_until(); }
    /// Returns true if this node's clients may write to the primary of agreed().
    bool may_write(clock::time_point now) const;
    /// Returns when that write permission expires, unless it is renewed or revoked.
    clock::time_point grant_until() const;
    /// Returns when the last write grant expires that this leader has given to a peer or inherited.
    clock::time_point grants_end() const;
    /// Returns the last state that a majority is known to have stored. Its number is 0 if there has
    /// been none since this process started.
    const agreed_state& agreed() const { return agreed_; }
    /// Returns this node's newest state, which a majority may not have stored yet.
    const agreed_state& newest() const { return persistent_.state; }
    /// Returns the term, the vote and the other data that belong in the state file.
    const persistent_state& memory() const { return persistent_; }
    /// Returns why this node cannot vote, or an empty string if it can.
    std::string no_vote_reason(clock::time_point now) const;
    /// Returns the current size of a quorum.
    std::size_t votes_needed() const;
    /// Returns the status of all other nodes.
    std::vector<peer_status> peers() const;
    /// Returns true if the peer has sent a message within two election timeouts, and has not
    /// announced its shutdown.
    bool is_alive(const peer_status& peer, clock::time_point now) const;
    /// Returns true if the peer is gone, or has no clients left in a cluster-wide shutdown.
    bool is_drained(const peer_status& peer, clock::time_point now) const;
    /// These return this node's latest health check results, and when they were set.
    const std::vector<server_report>& reports() const { return reports_; }
    clock::time_point reported_at() const { return reported_at_; }
    int self() const { return config_.self; }
    const std::string& ineligible_reason() const { return ineligible_reason_; }
    /// Returns true if this node can rely on its stored term and vote, and on its list of nodes.
    bool is_state_trusted() const
    {
        return persistent_.memory == file_condition::intact && persistent_.is_settled;
    }

private:
    struct peer {
        peer_status info;
        bool has_sent_state = false;  // it has answered a state query since this node began asking
        bool is_founder = false;      // its term was still 0 in that answer
        bool has_granted = false;     // it has voted for this node in this round
        bool is_lost = false;         // it timed out as the leader, and has sent nothing since
        /// The send time of the last heartbeat that the peer acknowledged as a voter.
        clock::time_point acknowledged_at{};
        clock::time_point replied_at{};  // send time of the last heartbeat it answered at all
        /// The newest state that the peer has stored.
        state_id on_disk{};
        state_id confirmed{};  // like on_disk, but reported as a voter
        /// When the peer last requested a write grant, on the peer's clock.
        clock::time_point grant_asked_at{};
        clock::time_point grant_sent_at{};  // send time of the last heartbeat with a grant
        clock::time_point grant_until = clock::time_point::min();
    };
    /// A pending proposal of this node.
    struct request {
        std::uint64_t number;
        proposal wanted;
        clock::time_point until;
    };
    /// A proposal that this node has received as the leader.
    struct received_proposal {
        int member;
        std::uint64_t number;
        bool is_answered = false;
        std::string refusal{};
    };
    /// A transfer of the leadership to another node that is under way.
    struct handover_progress {
        enum class step : std::uint8_t {
            polling,   // a heartbeat finds out which nodes are running
            renewing,  // a second heartbeat renews their write grants
            revoking,  // the successor can't inherit grants; the lease is over
        };
        std::string reason;
        bool keeps_serving;
        clock::time_point begun;
        clock::time_point polled_at{};  // when the heartbeat of this step was sent
        step at = step::polling;
    };
    using election_request = watchdog_message::election_request;

    /// Each event handler calls begin() first, to advance the time, and finish() last.
    void begin(clock::time_point now);
    void finish();
    peer* find(int id);
    bool is_alone() const { return config_.members.size() == 1; }
    std::size_t absent_peer_count() const;
    void send(int to, watchdog_message::body content);
    void emit(consensus_event::kind what, int member = -1, std::string text = {});

    // Persistent state.
    void mark_dirty() { is_dirty_ = true; }
    bool is_on_disk(std::uint64_t term, int vote) const;
    void raise_term(std::uint64_t term);
    void adopt(const agreed_state& state);
    void send_deferred_votes();

    // The right to vote: consensus_voting_right.cpp.
    void adopt_member_list();
    void query_peers();
    void try_resume_voting();
    std::string why_voting_is_unsafe() const;
    void discard_state();
    bool may_vote(std::uint64_t released_term = 0) const;
    /// Returns true if the sender has another cluster ID.
    bool is_foreign(const watchdog_message& message) const;

    // Elections: consensus_election.cpp.
    void on(const watchdog_message& message, const election_request& body);
    void on(const watchdog_message& message, const watchdog_message::answer& body);
    bool would_vote(const watchdog_message& message, const election_request& body) const;
    bool is_promised(std::uint64_t released_term) const;
    bool may_campaign(std::uint64_t released_term = 0) const;
    bool is_first_choice() const;
    clock::duration random_delay(clock::duration maximum);
    void reset_election_timer();
    bool defer_to_preferred_peer();
    void start_pre_vote();
    void start_election(std::uint64_t released_term);
    void request_votes();
    void count_votes();

    // Leading and following: consensus_leading.cpp.
    void on(const watchdog_message& message, const watchdog_message::heartbeat& body);
    void on(const watchdog_message& message, const watchdog_message::heartbeat_answer& body);
    void become_leader();
    void step_down(const std::string& why);
    void become_follower(int leader);
    void lose_leader();
    void send_heartbeats();
    void send_heartbeat(peer& to);
    void check_leadership();
    void answer_heartbeat();
    void apply_grant(const watchdog_message::heartbeat& beat);
    /// Returns true if nodes need the leader's permission to write to the primary.
    bool uses_grants() const { return config_.members.size() > 2 && !config_.allows_half_votes; }
    bool gives_grants() const;
    clock::time_point majority_acknowledged_at() const;
    void extend_lease();
    void agree_if_written();
    /// Makes the newest state the agreed one, and reports that to the driver.
    void agree();

    // Handing over: consensus_handover.cpp.
    void on(const watchdog_message& message, const watchdog_message::handover& body);
    void on(const watchdog_message& message, const watchdog_message::succession& body);
    void on(const watchdog_message& message, const watchdog_message::status& body);
    void send_status();
    bool is_revoking() const
    {
        return handover_ && handover_->at == handover_progress::step::revoking;
    }
    bool can_take_over(const peer& other, clock::time_point now) const;
    bool would_hand_back(const peer& other) const;
    bool can_be_successor(const peer& other) const;
    const peer* best_successor() const;
    void enter(handover_progress::step next);
    void hand_over();
    void send_succession(int to);

    // Proposals: consensus_proposals.cpp.
    void on(const watchdog_message& message, const watchdog_message::proposal_request& body);
    void on(const watchdog_message& message, const watchdog_message::proposal_answer& body);
    void on(const watchdog_message& message, const watchdog_message::shutdown_notice& body);
    void on(const watchdog_message& message, const watchdog_message::drained_notice& body);
    /// command_tracker handles these messages.
    void on(const watchdog_message&, const watchdog_message::order&) {}
    void on(const watchdog_message&, const watchdog_message::order_answer&) {}
    void forward_proposals();
    void receive_proposal(int member, const watchdog_message::proposal_request& body);
    void send_answer(const received_proposal& received);
    void end_request(std::uint64_t number, const std::string& refusal);

    consensus_config config_;
    consensus_rules rules_;
    std::uint64_t members_fingerprint_;  // fingerprint_of() the configured nodes
    std::vector<peer> peers_;
    std::mt19937_64 random_;
    clock::time_point now_;
    clock::time_point started_;

    persistent_state persistent_;  // the state file may lag behind this
    bool is_dirty_ = false;        // persistent_ has changed since the last take_write()
    bool is_writing_ = false;
    struct {
        std::uint64_t term = 0;
        int vote = -1;
        state_id state{};
    } written_, on_disk_;  // the write in progress, and the last completed one
    bool is_disk_writable_ = true;
    clock::time_point write_at_{};  // when a failed write may be retried

    role role_ = role::follower;
    int leader_ = -1;
    clock::time_point leader_contact_at_{};  // when the last heartbeat arrived
    /// This node has promised the leader not to vote before this time.
    clock::time_point promised_until_{};
    /// The term of that leader, which can release the promise early.
    std::uint64_t promised_term_ = 0;
    clock::time_point may_vote_at_{};
    clock::time_point election_at_{};
    bool was_first_choice_ = false;
    clock::time_point round_started_at_{};  // start of the current round of pre-votes or votes
    clock::time_point next_query_at_{};
    clock::time_point queries_since_{};  // answers to earlier state queries are ignored
    /// The term whose leader has given up its lease for this node's election, or 0.
    std::uint64_t released_term_ = 0;
    int pending_vote_for_ = -1;  // the candidate that gets our vote once it is on disk
    /// The timestamp of that candidate's request, which the vote echoes.
    clock::time_point vote_asked_at_{};
    std::string ineligible_reason_;
    availability availability_ = availability::serving;
    bool trusted_servers_respond_ = true;
    bool was_voting_suspended_ = false;

    agreed_state agreed_;
    bool is_state_committed_ = false;  // a majority has the leader's state
    clock::time_point led_since_{};
    clock::time_point next_heartbeat_at_{};
    clock::time_point sent_at_{};  // when the last heartbeat was sent
    // Send time of the last heartbeat that a majority acknowledged.
    clock::time_point confirmed_at_{};
    clock::time_point lease_until_ = clock::time_point::min();
    std::optional<handover_progress> handover_;
    /// The nodes that may still have a write grant of the previous leader.
    watchdog_node_set inherited_holders_;
    /// When those grants expire.
    clock::time_point inherited_until_{};
    std::optional<watchdog_message::status> sent_status_;  // nullopt if it must be sent again
    std::optional<clock::time_point> vip_failed_at_;  // the last failure, unless a success followed
    /// Since when this leader has been unable to set the virtual IP.
    std::optional<clock::time_point> vip_failing_since_;

    clock::time_point leader_sent_at_{};  // send time of the last heartbeat, on the leader's clock
    clock::time_point grant_until_ = clock::time_point::min();
    /// The failover epoch whose primary this node may write to until grant_until_.
    std::uint64_t grant_epoch_ = 0;
    std::vector<server_report> reports_;
    server_set unreachable_servers_{};
    bool has_left_ = false;  // shutdown was announced; any further message would revoke that
    clock::time_point reported_at_{};

    /// The number of this node's last proposal.
    std::uint64_t last_request_ = 0;
    std::vector<request> requests_;
    std::vector<received_proposal> received_proposals_;

    std::vector<watchdog_message> messages_;
    std::vector<consensus_event> events_;
};

}  // namespace pgtorii::ha
