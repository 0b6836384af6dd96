#include "ha/consensus/consensus.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <variant>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

constexpr clock::duration write_retry_delay = 3s;  ///< The delay before a failed write is retried.

}  // namespace

consensus::consensus(consensus_config config, persistent_state stored, clock::time_point now,
                     consensus_rules rules)
    : config_(std::move(config)),
      rules_(rules),
      members_fingerprint_(fingerprint_of(config_.members)),
      random_(config_.seed),
      now_(now),
      started_(now),
      persistent_(std::move(stored))
{
    for (const auto& each : config_.members) {
        if (each.id == config_.self) continue;
        peers_.emplace_back().info.id = each.id;
    }
    always_assert(peers_.size() + 1 == config_.members.size());  // this node is listed once
    always_assert(config_.members.size() <= watchdog_node_count_max);
    on_disk_ = {persistent_.term, persistent_.vote, persistent_.state.id};
    if (persistent_.self >= 0 && persistent_.self != config_.self)
        persistent_ = {.memory = file_condition::lost};
    if (persistent_.memory == file_condition::lost) on_disk_ = {};
    persistent_.self = config_.self;
    last_request_ = random_();  // avoids reusing numbers after a restart
    adopt_member_list();
    queries_since_ = next_query_at_ = now;
    if (is_alone()) {
        try_resume_voting();
        election_at_ = now;
    } else {
        if (rules_.waits_after_start) may_vote_at_ = now + config_.times.election;
        reset_election_timer();
    }
    finish();
}

void consensus::begin(clock::time_point now)
{
    now_ = std::max(now_, now);
    if (role_ == role::leader) check_leadership();
}

/// Runs after each event, and does the work that the event may have made possible.
void consensus::finish()
{
    send_deferred_votes();
    send_status();
    if (role_ == role::leader) {
        extend_lease();
        const auto before = agreed_.id;
        agree_if_written();
        // A newly agreed state has just sent heartbeats with write grants, so the handover waits
        // for their answers.
        if (is_handing_over() && agreed_.id == before) hand_over();
    }
    const bool is_suspended = !is_state_trusted() || !is_disk_writable_;
    if (is_suspended != std::exchange(was_voting_suspended_, is_suspended)) {
        emit(is_suspended ? consensus_event::kind::voting_suspended
                          : consensus_event::kind::voting_resumed,
             config_.self, no_vote_reason(now_));
    }
}

void consensus::tick(clock::time_point now)
{
    begin(now);
    if (leader_ >= 0 && role_ != role::leader &&
        now_ >= leader_contact_at_ + config_.times.election)
        lose_leader();
    if (now_ >= next_query_at_) query_peers();
    if (role_ == role::leader && now_ >= next_heartbeat_at_) send_heartbeats();
    if (role_ == role::candidate && now_ >= next_heartbeat_at_) request_votes();
    if (role_ != role::leader && now_ >= election_at_ && !defer_to_preferred_peer()) {
        if (!may_campaign())
            reset_election_timer();
        else if (rules_.uses_pre_vote)
            start_pre_vote();
        else
            start_election(0);
    }
    while (!requests_.empty() && requests_.front().until <= now_) {
        end_request(requests_.front().number,
                    "no leader responded in time; the request may still be carried out");
    }
    finish();
}

void consensus::on_message(const watchdog_message& message, clock::time_point now)
{
    begin(now);
    auto* const from = find(message.from);
    if (!from || message.to != config_.self) return;
    auto& info = from->info;
    info.last_contact = now_;
    from->is_lost = false;
    info.priority = message.priority;
    info.is_witness = message.is_witness;
    info.memory = message.memory;
    info.has_left = false;
    const bool has_same_node_list = message.members == members_fingerprint_;
    if (std::exchange(info.has_same_node_list, has_same_node_list) && !has_same_node_list)
        emit(consensus_event::kind::node_list_differs, message.from);
    const auto* const query = std::get_if<election_request>(&message.content);
    const bool is_state_query = query && query->what == election_request::kind::state_query;
    if (!has_same_node_list && !is_state_query) return;
    std::visit([&](const auto& body) { on(message, body); }, message.content);
    finish();
}

void consensus::set_ineligible(std::string ineligible_reason, clock::time_point now)
{
    begin(now);
    ineligible_reason_ = std::move(ineligible_reason);
    if (role_ == role::leader && !ineligible_reason_.empty()) step_down(ineligible_reason_);
    finish();
}

void consensus::on_reports(std::vector<server_report> reports, clock::time_point now)
{
    always_assert(reports.size() <= agreed_state::server_count_max);
    reports_ = std::move(reports);
    reported_at_ = now;
}

consensus::peer* consensus::find(int id)
{
    for (auto& each : peers_) {
        if (each.info.id == id) return &each;
    }
    return nullptr;
}

watchdog_message consensus::message_to(int to, watchdog_message::body content) const
{
    return {.from = config_.self,
            .to = to,
            .cluster = persistent_.state.cluster,
            .members = members_fingerprint_,
            .term = persistent_.term,
            .priority = config_.priority,
            .memory = persistent_.memory,
            .is_witness = config_.is_witness,
            .content = std::move(content)};
}

void consensus::send(int to, watchdog_message::body content)
{
    if (!has_left_) messages_.push_back(message_to(to, std::move(content)));
}

void consensus::emit(consensus_event::kind what, int member, std::string text)
{
    events_.push_back({.what = what, .member = member, .text = std::move(text)});
}

std::vector<peer_status> consensus::peers() const
{
    std::vector<peer_status> statuses;
    for (const auto& each : peers_) statuses.push_back(each.info);
    return statuses;
}

bool consensus::is_alive(const peer_status& peer, clock::time_point now) const
{
    const bool had_contact = peer.last_contact != clock::time_point{};
    return had_contact && !peer.has_left && now < peer.last_contact + 2 * config_.times.election;
}

bool consensus::is_drained(const peer_status& peer, clock::time_point now) const
{
    const bool has_drained = peer.drained_at != clock::time_point{};
    return !is_alive(peer, now) ||
           (has_drained && now < peer.drained_at + 2 * config_.times.election);
}

/// Counts the peers that have shut down or timed out. No peer times out just after startup.
std::size_t consensus::absent_peer_count() const
{
    const bool has_just_started = now_ < started_ + 2 * config_.times.election;
    const auto is_absent = [&](const peer& each) {
        return each.info.has_left || (!has_just_started && !is_alive(each.info, now_));
    };
    return static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), is_absent));
}

std::size_t consensus::votes_needed() const
{
    const auto count = config_.members.size();
    const bool is_half_enough = config_.allows_half_votes && trusted_servers_respond_ &&
                                count % 2 == 0 && absent_peer_count() >= count / 2;
    return is_half_enough ? count / 2 : count / 2 + 1;
}

std::optional<std::string> consensus::take_write()
{
    if (!is_dirty_ || is_writing_ || now_ < write_at_) return std::nullopt;
    is_dirty_ = false;
    is_writing_ = true;
    written_ = {persistent_.term, persistent_.vote, persistent_.state.id};
    return text_of(persistent_);
}

void consensus::on_written(bool is_done, clock::time_point now)
{
    begin(now);
    always_assert(is_writing_);
    is_writing_ = false;
    if (is_done) {
        on_disk_ = written_;
        if (!std::exchange(is_disk_writable_, true)) may_vote_at_ = now_ + config_.times.election;
        // The leader waits for the confirmation of this write.
        if (leader_ >= 0 && role_ != role::leader) answer_heartbeat();
    } else {
        is_disk_writable_ = false;
        is_dirty_ = true;
        write_at_ = now_ + write_retry_delay;
        if (role_ == role::leader) step_down("it could not write its state file");
        role_ = role::follower;
        pending_vote_for_ = -1;
    }
    finish();
}

/// Sends the vote, or the requests for votes, that had to wait until the vote was on disk.
void consensus::send_deferred_votes()
{
    if (pending_vote_for_ >= 0 && is_on_disk(persistent_.term, pending_vote_for_)) {
        send(pending_vote_for_, watchdog_message::answer{.to = election_request::kind::vote,
                                                         .asked_at = vote_asked_at_,
                                                         .is_granted = true});
        pending_vote_for_ = -1;
    }
    if (role_ == role::candidate && next_heartbeat_at_ == clock::time_point::max() &&
        is_on_disk(persistent_.term, config_.self))
        request_votes();
}

bool consensus::is_on_disk(std::uint64_t term, int vote) const
{
    if (!rules_.writes_before_vote) return persistent_.term == term && persistent_.vote == vote;
    return on_disk_.term == term && on_disk_.vote == vote;
}

void consensus::raise_term(std::uint64_t term)
{
    always_assert(term > persistent_.term);
    if (role_ == role::leader) step_down("another watchdog node has started a new election term");
    persistent_.term = term;
    persistent_.vote = -1;
    mark_dirty();
    role_ = role::follower;
    leader_ = -1;
    pending_vote_for_ = -1;
    // The write grant survives the new term: the next leader is elected after it expires, or
    // inherits it.
    grant_until_ = std::min(grant_until_, grant_until());
}

void consensus::adopt(const agreed_state& state)
{
    if (state.id <= persistent_.state.id) return;
    persistent_.state = state;
    mark_dirty();
}

clock::time_point consensus::wake_at() const
{
    auto next = next_query_at_;
    if (role_ == role::leader || role_ == role::candidate)
        next = std::min(next, next_heartbeat_at_);
    if (role_ != role::leader) next = std::min(next, election_at_);
    if (leader_ >= 0 && role_ != role::leader)
        next = std::min(next, leader_contact_at_ + config_.times.election);
    if (is_dirty_ && !is_writing_) next = std::min(next, write_at_);
    if (is_handing_over() && grants_end() > now_) next = std::min(next, grants_end());
    for (const auto& each : requests_) next = std::min(next, each.until);
    return next;
}

}  // namespace pgtorii::ha
