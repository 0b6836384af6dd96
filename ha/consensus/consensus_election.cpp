// Leader election: becoming a candidate, and voting.

#include "ha/consensus/consensus.hpp"

#include <algorithm>

namespace pgtorii::ha {

/// Returns true if a promise to a leader forbids this node to vote. A leader is bound to itself.
bool consensus::is_promised(std::uint64_t released) const
{
    if (role_ == role::leader) return true;
    const bool is_released = released != 0 && promised_term_ <= released;
    return now_ < promised_until_ && !is_released;
}

bool consensus::would_vote(const member_message& message, const question& query) const
{
    if (!votes(query.released) || is_foreign(message) || is_promised(query.released)) return false;
    if (query.newest < memory_.state.id) return false;
    if (query.what == question::kind::pre_vote) return message.term >= memory_.term;
    const bool is_free = memory_.vote < 0 || memory_.vote == message.from;
    return message.term > memory_.term || (message.term == memory_.term && is_free);
}

void consensus::on(const member_message& message, const question& query)
{
    const bool is_granted = query.what != question::kind::look && would_vote(message, query);
    if (is_granted && query.what == question::kind::vote) {
        if (message.term > memory_.term) raise_term(message.term);
        if (std::exchange(memory_.vote, message.from) != message.from) note_change();
        vote_owed_ = message.from;
        vote_asked_at_ = query.asked_at;
        return stand_later();
    }
    // Two nodes with simultaneous pre-votes would both become candidates and split the vote, so the
    // lower-ranked one abandons its round.
    const bool is_outranked = message.priority != config_.priority
                                  ? message.priority > config_.priority
                                  : message.from < self();
    if (is_granted && role_ == role::asking && is_outranked) role_ = role::follower;
    member_message::answer answer{
        .to = query.what, .asked_at = query.asked_at, .is_granted = is_granted};
    // Send the newer state along: without it, the peer could not win even as the only candidate.
    const bool may_have_state = message.members == list_ && !is_foreign(message);
    if (may_have_state && query.newest < memory_.state.id) answer.state = memory_.state;
    send(message.from, std::move(answer));
}

void consensus::on(const member_message& message, const member_message::answer& body)
{
    if (is_foreign(message)) return;
    if (body.state) adopt(*body.state);
    if (body.to == question::kind::look) {
        auto& peer = *find(message.from);
        if (body.asked_at < looks_since_ || body.asked_at > now_ || is_certain()) return;
        peer.has_told = true;
        peer.is_founder = message.term == 0;
        if (message.term > memory_.term) raise_term(message.term);
        return settle();
    }
    if (message.term > memory_.term) return raise_term(message.term);
    const auto expected_role = body.to == question::kind::vote ? role::candidate : role::asking;
    const bool is_late = role_ == role::asking && now_ >= stand_at_;
    if (!body.is_granted || role_ != expected_role || body.asked_at != asked_at_ || is_late) return;
    find(message.from)->has_granted = true;
    count_votes();
}

bool consensus::may_stand(std::uint64_t released) const
{
    return !config_.is_witness && flaw_.empty() && votes(released);
}

/// Returns true if no live peer is more available, or as available with a higher priority. The
/// current leader is ignored, because an election happens only when it has failed.
bool consensus::is_first_choice() const
{
    return std::none_of(peers_.begin(), peers_.end(), [this](const peer& each) {
        const auto& sight = each.sight;
        const bool is_there = now_ < sight.heard_at + 3 * config_.times.election &&
                              sight.id != leader_ && !each.is_lost && !sight.has_left;
        const bool is_preferred = sight.state() == availability_ ? sight.priority > config_.priority
                                                                 : sight.state() < availability_;
        return is_there && !sight.is_witness && is_preferred;
    });
}

clock::duration consensus::some(clock::duration most)
{
    return clock::duration{std::uniform_int_distribution<clock::rep>{0, most.count()}(chance_)};
}

void consensus::stand_later()
{
    const auto half = config_.times.election / 2;
    // The random spread lets one candidate collect its votes before the next one starts. The
    // election begins slightly after the peers' promises to the last leader have expired.
    const auto spread = std::min(half, 2 * config_.times.heartbeat);
    stands_first_ = is_first_choice();
    if (role_ == role::asking) role_ = role::follower;  // or late pre-votes would count
    stand_at_ =
        now_ + 2 * half + spread / 10 + some(spread) + (stands_first_ ? clock::duration{} : half);
}

/// Postpones the election if a preferred peer has appeared since it was scheduled. Returns true in
/// that case.
bool consensus::gives_way()
{
    if (!stands_first_ || is_first_choice()) return false;
    stands_first_ = false;
    if (role_ == role::asking) role_ = role::follower;  // or late pre-votes would count
    stand_at_ = now_ + config_.times.election / 2;
    return true;
}

/// The pre-vote keeps a partitioned node from raising its term, which would depose the leader when
/// the node reconnects.
void consensus::ask_whether()
{
    role_ = role::asking;
    asked_at_ = now_;
    const auto pause = config_.times.heartbeat;
    stand_at_ = now_ + pause + some(2 * pause) + (is_first_choice() ? clock::duration{} : pause);
    for (auto& each : peers_) {
        each.has_granted = false;
        send(each.sight.id, question{.what = question::kind::pre_vote,
                                     .asked_at = asked_at_,
                                     .newest = memory_.state.id});
    }
    count_votes();
}

/// If `released` is not 0, the leader of that term has given up its lease in favor of this node.
void consensus::stand(std::uint64_t released)
{
    raise_term(memory_.term + 1);
    memory_.vote = config_.self;
    role_ = role::candidate;
    leader_ = -1;
    released_ = released;
    asked_at_ = now_;
    const auto half = config_.times.election / 2;
    stand_at_ = now_ + half + some(half);
    beat_at_ = clock::time_point::max();  // this node's own vote must be on disk first
    for (auto& each : peers_) each.has_granted = false;
}

void consensus::ask_for_votes()
{
    beat_at_ = now_ + config_.times.heartbeat;
    for (const auto& each : peers_) {
        if (each.has_granted) continue;
        send(each.sight.id, question{.what = question::kind::vote,
                                     .asked_at = asked_at_,
                                     .newest = memory_.state.id,
                                     .released = released_});
    }
    count_votes();
}

void consensus::count_votes()
{
    if (role_ == role::asking && is_promised(0)) return;
    const auto granted = std::count_if(peers_.begin(), peers_.end(),
                                       [](const peer& each) { return each.has_granted; });
    if (static_cast<std::size_t>(granted) + 1 < votes_needed()) return;
    if (role_ == role::asking)
        stand(0);
    else
        lead();
}

}  // namespace pgtorii::ha
