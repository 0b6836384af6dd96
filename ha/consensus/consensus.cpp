#include "ha/consensus/consensus.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <variant>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

constexpr clock::duration write_pause = 3s;  ///< The delay before a failed write is retried.

}  // namespace

consensus::consensus(consensus_config config, consensus_memory remembered, clock::time_point now,
                     consensus_rules rules)
    : config_(std::move(config)),
      rules_(rules),
      list_(fingerprint_of(config_.members)),
      chance_(config_.seed),
      now_(now),
      started_(now),
      memory_(std::move(remembered))
{
    for (const auto& each : config_.members) {
        if (each.id == config_.self) continue;
        peers_.emplace_back().sight.id = each.id;
    }
    always_assert(peers_.size() + 1 == config_.members.size());  // this node is listed once
    always_assert(config_.members.size() <= member_count_max);
    on_disk_ = {memory_.term, memory_.vote, memory_.state.id};
    if (memory_.self >= 0 && memory_.self != config_.self) memory_ = {.memory = recall::lost};
    if (memory_.memory == recall::lost) on_disk_ = {};
    memory_.self = config_.self;
    last_request_ = chance_();  // avoids reusing numbers after a restart
    compare_lists();
    looks_since_ = look_at_ = now;
    if (is_alone()) {
        settle();
        stand_at_ = now;
    } else {
        if (rules_.waits_after_start) votes_from_ = now + config_.times.election;
        stand_later();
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
    pay_debts();
    send_status();
    if (role_ == role::leader) {
        extend_lease();
        const auto before = agreed_.id;
        agree_if_written();
        // A new agreement has just sent grants: the handover continues with their answers.
        if (leaves() && agreed_.id == before) hand_over();
    }
    const bool is_mute = !is_certain() || !has_disk_;
    if (is_mute != std::exchange(was_mute_, is_mute)) {
        tell(is_mute ? consensus_event::kind::muted : consensus_event::kind::speaks, config_.self,
             mute_reason(now_));
    }
}

void consensus::tick(clock::time_point now)
{
    begin(now);
    if (leader_ >= 0 && role_ != role::leader && now_ >= heard_at_ + config_.times.election)
        lose_leader();
    if (now_ >= look_at_) look_around();
    if (role_ == role::leader && now_ >= beat_at_) send_heartbeats();
    if (role_ == role::candidate && now_ >= beat_at_) ask_for_votes();
    if (role_ != role::leader && now_ >= stand_at_ && !gives_way()) {
        if (!may_stand())
            stand_later();
        else if (rules_.asks_before_standing)
            ask_whether();
        else
            stand(0);
    }
    while (!requests_.empty() && requests_.front().until <= now_) {
        end_request(requests_.front().number,
                    "no leader responded in time; the request may still be carried out");
    }
    finish();
}

void consensus::on_message(const member_message& message, clock::time_point now)
{
    begin(now);
    auto* const from = find(message.from);
    if (!from || message.to != config_.self) return;
    auto& sight = from->sight;
    sight.heard_at = now_;
    from->is_lost = false;
    sight.priority = message.priority;
    sight.is_witness = message.is_witness;
    sight.memory = message.memory;
    sight.has_left = false;
    const bool has_same_list = message.members == list_;
    if (std::exchange(sight.has_same_list, has_same_list) && !has_same_list)
        tell(consensus_event::kind::list_differs, message.from);
    const auto* const query = std::get_if<question>(&message.content);
    const bool is_look = query && query->what == question::kind::look;
    if (!has_same_list && !is_look) return;
    std::visit([&](const auto& body) { on(message, body); }, message.content);
    finish();
}

void consensus::on_flaw(std::string flaw, clock::time_point now)
{
    begin(now);
    flaw_ = std::move(flaw);
    if (role_ == role::leader && !flaw_.empty()) step_down(flaw_);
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
        if (each.sight.id == id) return &each;
    }
    return nullptr;
}

member_message consensus::message_to(int to, member_message::body content) const
{
    return {.from = config_.self,
            .to = to,
            .cluster = memory_.state.cluster,
            .members = list_,
            .term = memory_.term,
            .priority = config_.priority,
            .memory = memory_.memory,
            .is_witness = config_.is_witness,
            .content = std::move(content)};
}

void consensus::send(int to, member_message::body content)
{
    if (!has_left_) messages_.push_back(message_to(to, std::move(content)));
}

void consensus::tell(consensus_event::kind what, int member, std::string text)
{
    events_.push_back({.what = what, .member = member, .text = std::move(text)});
}

std::vector<peer_sight> consensus::peers() const
{
    std::vector<peer_sight> sights;
    for (const auto& each : peers_) sights.push_back(each.sight);
    return sights;
}

bool consensus::is_there(const peer_sight& peer, clock::time_point now) const
{
    const bool was_heard = peer.heard_at != clock::time_point{};
    return was_heard && !peer.has_left && now < peer.heard_at + 2 * config_.times.election;
}

bool consensus::is_at_rest(const peer_sight& peer, clock::time_point now) const
{
    const bool has_rested = peer.rested_at != clock::time_point{};
    return !is_there(peer, now) ||
           (has_rested && now < peer.rested_at + 2 * config_.times.election);
}

/// Counts the peers that have shut down or timed out. No peer times out just after startup.
std::size_t consensus::silent_count() const
{
    const bool has_just_started = now_ < started_ + 2 * config_.times.election;
    const auto is_silent = [&](const peer& each) {
        return each.sight.has_left || (!has_just_started && !is_there(each.sight, now_));
    };
    return static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), is_silent));
}

std::size_t consensus::votes_needed() const
{
    const auto count = config_.members.size();
    const bool is_half_enough = config_.takes_half_votes && trusted_answer_ && count % 2 == 0 &&
                                silent_count() >= count / 2;
    return is_half_enough ? count / 2 : count / 2 + 1;
}

std::optional<std::string> consensus::take_write()
{
    if (!is_changed_ || is_writing_ || now_ < write_at_) return std::nullopt;
    is_changed_ = false;
    is_writing_ = true;
    written_ = {memory_.term, memory_.vote, memory_.state.id};
    return text_of(memory_);
}

void consensus::on_written(bool is_done, clock::time_point now)
{
    begin(now);
    always_assert(is_writing_);
    is_writing_ = false;
    if (is_done) {
        on_disk_ = written_;
        if (!std::exchange(has_disk_, true)) votes_from_ = now_ + config_.times.election;
        // The leader waits for the confirmation of this write.
        if (leader_ >= 0 && role_ != role::leader) answer_heartbeat();
    } else {
        has_disk_ = false;
        is_changed_ = true;
        write_at_ = now_ + write_pause;
        if (role_ == role::leader) step_down("it could not write its state file");
        role_ = role::follower;
        vote_owed_ = -1;
    }
    finish();
}

/// Sends the vote, or the requests for votes, that had to wait until the vote was on disk.
void consensus::pay_debts()
{
    if (vote_owed_ >= 0 && is_on_disk(memory_.term, vote_owed_)) {
        send(vote_owed_, member_message::answer{.to = question::kind::vote,
                                                .asked_at = vote_asked_at_,
                                                .is_granted = true});
        vote_owed_ = -1;
    }
    if (role_ == role::candidate && beat_at_ == clock::time_point::max() &&
        is_on_disk(memory_.term, config_.self))
        ask_for_votes();
}

bool consensus::is_on_disk(std::uint64_t term, int vote) const
{
    if (!rules_.writes_before_vote) return memory_.term == term && memory_.vote == vote;
    return on_disk_.term == term && on_disk_.vote == vote;
}

void consensus::raise_term(std::uint64_t term)
{
    always_assert(term > memory_.term);
    if (role_ == role::leader) step_down("another watchdog node has started a new election term");
    memory_.term = term;
    memory_.vote = -1;
    note_change();
    role_ = role::follower;
    leader_ = -1;
    vote_owed_ = -1;
    // A grant stays valid: the next leader is elected after its end, or inherits it.
    grant_until_ = std::min(grant_until_, grant_until());
}

void consensus::adopt(const agreed_state& state)
{
    if (state.id <= memory_.state.id) return;
    memory_.state = state;
    note_change();
}

clock::time_point consensus::wake_at() const
{
    auto next = look_at_;
    if (role_ == role::leader || role_ == role::candidate) next = std::min(next, beat_at_);
    if (role_ != role::leader) next = std::min(next, stand_at_);
    if (leader_ >= 0 && role_ != role::leader)
        next = std::min(next, heard_at_ + config_.times.election);
    if (is_changed_ && !is_writing_) next = std::min(next, write_at_);
    if (leaves() && grants_end() > now_) next = std::min(next, grants_end());
    for (const auto& each : requests_) next = std::min(next, each.until);
    return next;
}

}  // namespace pgtorii::ha
