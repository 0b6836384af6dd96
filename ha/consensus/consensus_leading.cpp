// The leader and its followers: heartbeats, leases, write grants and replication.

#include "core/base/always_assert.hpp"
#include "ha/consensus/consensus.hpp"

#include <algorithm>
#include <functional>

namespace pgtorii::ha {
namespace {

constexpr auto never = clock::time_point::min();

}  // namespace

void consensus::become_leader()
{
    role_ = role::leader;
    leader_ = config_.self;
    led_since_ = confirmed_at_ = now_;
    lease_until_ = never;
    is_state_committed_ = false;
    for (auto& each : peers_) {
        each.acknowledged_at = each.replied_at = each.grant_asked_at = each.grant_sent_at = {};
        each.on_disk = each.confirmed = {};
        const bool inherits =
            rules_.inherits_grants && inherited_holders_[static_cast<std::size_t>(each.info.id)];
        each.grant_until = inherits ? inherited_until_ : never;
    }
    auto& state = persistent_.state;
    if (state.cluster == 0) state.cluster = members_fingerprint_;
    if (rules_.renews_state_first) state.id = {persistent_.term, state.id.number + 1};
    mark_dirty();
    emit(consensus_event::kind::leads, config_.self);
    send_heartbeats();
}

void consensus::step_down(const std::string& why)
{
    always_assert(role_ == role::leader);
    role_ = role::follower;
    leader_ = -1;
    // Peers may hold write grants until the lease ends, so do not vote before then.
    if (!is_alone() && lease_until_ > promised_until_) {
        promised_until_ = lease_until_;
        promised_term_ = persistent_.term;
    }
    lease_until_ = never;
    handover_.reset();
    vip_failing_since_.reset();
    received_proposals_.clear();
    emit(consensus_event::kind::stepped_down, config_.self, why);
    reset_election_timer();
}

/// Raft's check-quorum: the leader steps down if a majority stops acknowledging its heartbeats.
void consensus::check_leadership()
{
    if (now_ - confirmed_at_ >= config_.times.election)
        step_down("it has lost contact with a quorum of watchdog nodes");
}

/// Returns the send time of the newest heartbeat that a majority has acknowledged.
clock::time_point consensus::majority_acknowledged_at() const
{
    std::vector<clock::time_point> times{now_};
    times.reserve(peers_.size() + 1);
    for (const auto& each : peers_) times.push_back(each.acknowledged_at);
    const auto last = times.begin() + static_cast<std::ptrdiff_t>(votes_needed() - 1);
    std::nth_element(times.begin(), last, times.end(), std::greater<>{});
    return *last;
}

void consensus::extend_lease()
{
    const auto since = majority_acknowledged_at();
    if (since < led_since_) return;
    confirmed_at_ = std::max(confirmed_at_, since);
    lease_until_ = confirmed_at_ + config_.times.lease();
}

clock::time_point consensus::lease_until() const
{
    if (role_ != role::leader || !is_state_committed_ || is_revoking()) return never;
    return is_alone() ? clock::time_point::max() : lease_until_;
}

bool consensus::decide(agreed_state next, clock::time_point now)
{
    begin(now);
    if (role_ != role::leader || !is_state_committed_ || is_revoking()) return false;
    const auto& state = persistent_.state;
    always_assert(next.memory.epoch == state.memory.epoch || grants_end() <= now_);
    next.id = {persistent_.term, state.id.number + 1};
    next.cluster = state.cluster;
    persistent_.state = std::move(next);
    mark_dirty();
    send_heartbeats();
    finish();
    return true;
}

void consensus::agree_if_written()
{
    const auto& newest = persistent_.state.id;
    if (is_state_committed_ && agreed_.id == newest) return;
    const auto has_stored = [&newest](const peer& each) { return each.confirmed == newest; };
    auto count = static_cast<std::size_t>(std::count_if(peers_.begin(), peers_.end(), has_stored));
    if (on_disk_.state == newest) ++count;
    if (count < votes_needed()) return;
    is_state_committed_ = true;
    grant_until_ = never;  // the lease replaces the previous leader's write grant
    agree();
    send_heartbeats();
}

void consensus::agree()
{
    agreed_ = persistent_.state;
    emit(consensus_event::kind::agreed, leader_);
}

void consensus::send_heartbeats()
{
    next_heartbeat_at_ = now_ + config_.times.heartbeat;
    sent_at_ = std::max(now_, sent_at_ + clock::duration{1});
    for (auto& each : peers_) send_heartbeat(each);
    forward_proposals();
}

bool consensus::gives_grants() const
{
    const auto& state = persistent_.state;
    return is_state_committed_ && !is_revoking() && !state.is_closed &&
           state.memory.epoch == agreed_.memory.epoch;
}

void consensus::send_heartbeat(peer& to)
{
    watchdog_message::heartbeat beat{.sent_at = sent_at_,
                                     .agreed = is_state_committed_ ? agreed_.id : state_id{}};
    beat.is_closed = is_revoking() || (is_state_committed_ && !gives_grants());
    beat.unreachable_servers = unreachable_servers_;
    if (to.on_disk != persistent_.state.id) beat.state = persistent_.state;
    const auto left = lease_until_ == never ? clock::duration{} : lease_until_ - now_;
    // A write grant counts from the peer's request, so repeating it for a silent peer would only
    // make a failover wait longer for its end.
    const bool has_asked = to.grant_asked_at != clock::time_point{} &&
                           now_ < to.info.last_contact + 2 * config_.times.heartbeat;
    if (gives_grants() && has_asked && left > clock::duration{}) {
        beat.grant_length =
            rules_.grants_inside_lease ? config_.times.on_other_clock(left) : config_.times.lease();
        beat.grant_asked_at = to.grant_asked_at;
        beat.grant_epoch = agreed_.memory.epoch;
        to.grant_sent_at = sent_at_;
        to.grant_until = std::max(to.grant_until, lease_until_);
    }
    send(to.info.id, std::move(beat));
}

void consensus::on(const watchdog_message& message, const watchdog_message::heartbeat_answer& body)
{
    if (message.term > persistent_.term) return raise_term(message.term);
    const bool is_mine = role_ == role::leader && message.term == persistent_.term &&
                         body.sent_at >= led_since_ && body.sent_at <= sent_at_;
    if (!is_mine) return;
    auto& peer = *find(message.from);
    peer.on_disk = std::max(peer.on_disk, body.on_disk);
    peer.replied_at = std::max(peer.replied_at, body.sent_at);
    if (body.is_voter) {
        peer.acknowledged_at =
            std::max(peer.acknowledged_at, rules_.leases_from_sending ? body.sent_at : now_);
        peer.confirmed = std::max(peer.confirmed, body.on_disk);
    }
    // The peer has no write grant, and will ignore one in a delayed older heartbeat, so a failover
    // need not wait for it.
    if (!body.has_grant && body.sent_at >= peer.grant_sent_at) peer.grant_until = never;
    // Use the time in the newest answer even if it is lower, because the peer's clock restarts with
    // its host.
    if (body.sent_at == peer.replied_at) peer.grant_asked_at = body.grant_asked_at;
    if (body.sent_at >= peer.info.reported_at) {
        peer.info.reports = body.reports;
        peer.info.reported_at = body.sent_at;
    }
}

clock::time_point consensus::grants_end() const
{
    auto last = never;
    for (const auto& each : peers_) last = std::max(last, each.grant_until);
    return last;
}

void consensus::announce_shutdown(clock::time_point now)
{
    begin(now);
    for (const auto& each : peers_) send(each.info.id, watchdog_message::shutdown_notice{});
    has_left_ = true;
}

void consensus::announce_drained(clock::time_point now)
{
    begin(now);
    for (const auto& each : peers_) send(each.info.id, watchdog_message::drained_notice{});
}

void consensus::on(const watchdog_message& message, const watchdog_message::heartbeat& body)
{
    if (is_foreign(message)) discard_state();
    if (message.term < persistent_.term) {
        // The reply carries the current term, which makes the stale leader step down.
        return send(message.from, watchdog_message::heartbeat_answer{.sent_at = body.sent_at});
    }
    if (message.term > persistent_.term) raise_term(message.term);
    if (role_ == role::leader)
        return raise_term(persistent_.term + 1);  // two leaders, each with half of the votes
    if (leader_ != message.from)
        become_follower(message.from);
    else if (body.sent_at <= leader_sent_at_)
        return;
    leader_sent_at_ = body.sent_at;
    leader_contact_at_ = now_;
    promised_until_ = std::max(promised_until_, now_ + config_.times.election);
    promised_term_ = persistent_.term;
    reset_election_timer();
    if (body.state) adopt(*body.state);
    if (body.agreed == persistent_.state.id && body.agreed != agreed_.id) agree();
    unreachable_servers_ = body.unreachable_servers;
    apply_grant(body);
    send_status();  // first, because the leader may pick its successor on our answer
    answer_heartbeat();
}

void consensus::become_follower(int leader)
{
    role_ = role::follower;
    leader_ = leader;
    sent_status_.reset();
    emit(consensus_event::kind::follows, leader);
}

void consensus::lose_leader()
{
    if (auto* const lost = find(leader_)) lost->is_lost = true;
    emit(consensus_event::kind::leader_lost, std::exchange(leader_, -1));
}

void consensus::apply_grant(const watchdog_message::heartbeat& beat)
{
    if (beat.is_closed) grant_until_ = never;
    const bool is_mine = beat.grant_asked_at >= started_ && beat.grant_asked_at <= now_;
    if (beat.grant_length <= clock::duration{} || !is_mine) return;
    const auto begun = rules_.grants_inside_lease ? beat.grant_asked_at : now_;
    const auto until = begun + beat.grant_length;
    const bool is_same = grant_epoch_ == beat.grant_epoch;
    grant_until_ = is_same ? std::max(grant_until_, until) : until;
    grant_epoch_ = beat.grant_epoch;
}

void consensus::answer_heartbeat()
{
    const bool wants_grant = uses_grants() && !config_.is_witness;
    auto reports = reports_;
    const auto since = std::chrono::ceil<std::chrono::milliseconds>(now_ - reported_at_);
    for (auto& each : reports) each.age += since;
    const bool is_voter =
        is_state_trusted() && is_disk_writable_ && on_disk_.term == persistent_.term;
    send(leader_, watchdog_message::heartbeat_answer{.sent_at = leader_sent_at_,
                                                     .on_disk = on_disk_.state,
                                                     .is_voter = is_voter,
                                                     .has_grant = now_ < grant_until_,
                                                     .grant_asked_at =
                                                         wants_grant ? now_ : clock::time_point{},
                                                     .reports = std::move(reports)});
    forward_proposals();
}

clock::time_point consensus::grant_until() const
{
    const auto& newest = persistent_.state;
    if (!uses_grants()) return newest.is_closed ? never : clock::time_point::max();
    if (newest.is_closed || newest.memory.epoch != agreed_.memory.epoch) return never;
    if (role_ == role::leader && is_state_committed_) return gives_grants() ? lease_until() : never;
    return grant_epoch_ == agreed_.memory.epoch ? grant_until_ : never;
}

bool consensus::may_write(clock::time_point now) const
{
    return now < grant_until();
}

}  // namespace pgtorii::ha
