// Leader election: becoming a candidate, and voting.

#include "ha/consensus/consensus.hpp"

#include <algorithm>

namespace pgtorii::ha {

/// Returns true if a promise to a leader forbids this node to vote. A leader never votes for
/// another node.
bool consensus::is_promised(std::uint64_t released_term) const
{
    if (role_ == role::leader) return true;
    const bool is_released = released_term != 0 && promised_term_ <= released_term;
    return now_ < promised_until_ && !is_released;
}

bool consensus::would_vote(const watchdog_message& message, const election_request& query) const
{
    if (!may_vote(query.released_term) || is_foreign(message) || is_promised(query.released_term))
        return false;
    if (query.newest < persistent_.state.id) return false;
    if (query.what == election_request::kind::pre_vote) return message.term >= persistent_.term;
    const bool is_free = persistent_.vote < 0 || persistent_.vote == message.from;
    return message.term > persistent_.term || (message.term == persistent_.term && is_free);
}

void consensus::on(const watchdog_message& message, const election_request& query)
{
    const bool is_granted =
        query.what != election_request::kind::state_query && would_vote(message, query);
    if (is_granted && query.what == election_request::kind::vote) {
        if (message.term > persistent_.term) raise_term(message.term);
        if (std::exchange(persistent_.vote, message.from) != message.from) mark_dirty();
        pending_vote_for_ = message.from;
        vote_asked_at_ = query.asked_at;
        return reset_election_timer();
    }
    // Two nodes with simultaneous pre-votes would both become candidates and split the vote, so the
    // lower-ranked one abandons its round.
    const bool is_outranked = message.priority != config_.priority
                                  ? message.priority > config_.priority
                                  : message.from < self();
    if (is_granted && role_ == role::pre_candidate && is_outranked) role_ = role::follower;
    watchdog_message::answer answer{
        .to = query.what, .asked_at = query.asked_at, .is_granted = is_granted};
    // Send the newer state along: without it, the peer could not win even as the only candidate.
    const bool may_have_state = message.members == members_fingerprint_ && !is_foreign(message);
    if (may_have_state && query.newest < persistent_.state.id) answer.state = persistent_.state;
    send(message.from, std::move(answer));
}

void consensus::on(const watchdog_message& message, const watchdog_message::answer& body)
{
    if (is_foreign(message)) return;
    if (body.state) adopt(*body.state);
    if (body.to == election_request::kind::state_query) {
        auto& peer = *find(message.from);
        if (body.asked_at < queries_since_ || body.asked_at > now_ || is_state_trusted()) return;
        peer.has_sent_state = true;
        peer.is_founder = message.term == 0;
        if (message.term > persistent_.term) raise_term(message.term);
        return try_resume_voting();
    }
    if (message.term > persistent_.term) return raise_term(message.term);
    const auto expected_role =
        body.to == election_request::kind::vote ? role::candidate : role::pre_candidate;
    const bool is_late = role_ == role::pre_candidate && now_ >= election_at_;
    if (!body.is_granted || role_ != expected_role || body.asked_at != round_started_at_ || is_late)
        return;
    find(message.from)->has_granted = true;
    count_votes();
}

bool consensus::may_campaign(std::uint64_t released_term) const
{
    return !config_.is_witness && ineligible_reason_.empty() && may_vote(released_term);
}

/// Returns true if no live peer is more available, or as available with a higher priority. The
/// current leader is ignored, because an election happens only when it has failed.
bool consensus::is_first_choice() const
{
    return std::none_of(peers_.begin(), peers_.end(), [this](const peer& each) {
        const auto& info = each.info;
        const bool is_alive = now_ < info.last_contact + 3 * config_.times.election &&
                              info.id != leader_ && !each.is_lost && !info.has_left;
        const bool is_preferred = info.state() == availability_ ? info.priority > config_.priority
                                                                : info.state() < availability_;
        return is_alive && !info.is_witness && is_preferred;
    });
}

clock::duration consensus::random_delay(clock::duration maximum)
{
    return clock::duration{std::uniform_int_distribution<clock::rep>{0, maximum.count()}(random_)};
}

void consensus::reset_election_timer()
{
    const auto half = config_.times.election / 2;
    // The random spread lets one candidate collect its votes before the next one starts. The
    // election begins slightly after the peers' promises to the last leader have expired.
    const auto spread = std::min(half, 2 * config_.times.heartbeat);
    was_first_choice_ = is_first_choice();
    if (role_ == role::pre_candidate) role_ = role::follower;  // or late pre-votes would count
    election_at_ = now_ + 2 * half + spread / 10 + random_delay(spread) +
                   (was_first_choice_ ? clock::duration{} : half);
}

/// Postpones the election if a preferred peer has appeared since it was scheduled. Returns true in
/// that case.
bool consensus::defer_to_preferred_peer()
{
    if (!was_first_choice_ || is_first_choice()) return false;
    was_first_choice_ = false;
    if (role_ == role::pre_candidate) role_ = role::follower;  // or late pre-votes would count
    election_at_ = now_ + config_.times.election / 2;
    return true;
}

/// The pre-vote keeps a partitioned node from raising its term, which would depose the leader when
/// the node reconnects.
void consensus::start_pre_vote()
{
    role_ = role::pre_candidate;
    round_started_at_ = now_;
    const auto pause = config_.times.heartbeat;
    election_at_ =
        now_ + pause + random_delay(2 * pause) + (is_first_choice() ? clock::duration{} : pause);
    for (auto& each : peers_) {
        each.has_granted = false;
        send(each.info.id, election_request{.what = election_request::kind::pre_vote,
                                            .asked_at = round_started_at_,
                                            .newest = persistent_.state.id});
    }
    count_votes();
}

/// If `released_term` is not 0, the leader of that term has given up its lease in favor of this
/// node.
void consensus::start_election(std::uint64_t released_term)
{
    raise_term(persistent_.term + 1);
    persistent_.vote = config_.self;
    role_ = role::candidate;
    leader_ = -1;
    released_term_ = released_term;
    round_started_at_ = now_;
    const auto half = config_.times.election / 2;
    election_at_ = now_ + half + random_delay(half);
    next_heartbeat_at_ = clock::time_point::max();  // this node's own vote must be on disk first
    for (auto& each : peers_) each.has_granted = false;
}

void consensus::request_votes()
{
    next_heartbeat_at_ = now_ + config_.times.heartbeat;
    for (const auto& each : peers_) {
        if (each.has_granted) continue;
        send(each.info.id, election_request{.what = election_request::kind::vote,
                                            .asked_at = round_started_at_,
                                            .newest = persistent_.state.id,
                                            .released_term = released_term_});
    }
    count_votes();
}

void consensus::count_votes()
{
    if (role_ == role::pre_candidate && is_promised(0)) return;
    const auto granted = std::count_if(peers_.begin(), peers_.end(),
                                       [](const peer& each) { return each.has_granted; });
    if (static_cast<std::size_t>(granted) + 1 < votes_needed()) return;
    if (role_ == role::pre_candidate)
        start_election(0);
    else
        become_leader();
}

}  // namespace pgtorii::ha
