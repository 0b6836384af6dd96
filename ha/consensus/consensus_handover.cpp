// How a leader chooses a successor, and hands over without interrupting clients.

#include "ha/consensus/consensus.hpp"

#include <algorithm>
#include <tuple>

namespace pgtorii::ha {
namespace {

/// A leader tries to set the virtual IP for this long before it lets another node try.
constexpr clock::duration vip_retry_timeout = std::chrono::seconds{3};
/// A node that failed to set the virtual IP within this interval is avoided as the next leader.
constexpr clock::duration vip_failure_window = std::chrono::minutes{10};

/// When the node last failed to set the virtual IP, on this node's clock.
clock::time_point vip_failure_of(const peer_status& peer)
{
    if (!peer.status || !peer.status->vip_failure_age) return clock::time_point::min();
    return peer.status_at - *peer.status->vip_failure_age;
}

bool is_eligible_leader(const peer_status& peer)
{
    return !peer.is_witness && !peer.has_left && (!peer.status || peer.status->can_lead);
}

bool has_recent_vip_failure(const peer_status& peer, clock::time_point now)
{
    return vip_failure_of(peer) >= now - vip_failure_window;
}

bool cannot_reach(const std::vector<server_report>& reports, int server)
{
    const auto found = std::ranges::find(reports, server, &server_report::node);
    return found != reports.end() && found->found == server_report::reachability::unreachable;
}

}  // namespace

void consensus::on_availability(availability state, clock::time_point now)
{
    begin(now);
    availability_ = state;
    finish();
}

bool consensus::can_take_over(const peer& other, clock::time_point now) const
{
    return now < other.acknowledged_at + 2 * config_.times.heartbeat &&
           is_eligible_leader(other.info) && !has_recent_vip_failure(other.info, now);
}

/// Returns true if this node reaches the primary and the peer does not.
bool consensus::would_hand_back(const peer& other) const
{
    const int primary = persistent_.state.memory.primary;
    return cannot_reach(other.info.reports, primary) && !cannot_reach(reports_, primary);
}

bool consensus::has_successor(clock::time_point now) const
{
    const auto worst =
        accepts_clients(availability_) ? availability::serving : availability::draining;
    return std::ranges::any_of(peers_, [&](const peer& each) {
        return can_take_over(each, now) && each.info.state() <= worst &&
               !(availability_ == availability::draining && would_hand_back(each));
    });
}

bool consensus::has_successor_that_reaches(int server, clock::time_point since,
                                           clock::time_point now) const
{
    return std::ranges::any_of(peers_, [&](const peer& each) {
        const auto& info = each.info;
        const auto report = std::ranges::find(info.reports, server, &server_report::node);
        return can_take_over(each, now) && accepts_clients(info.state()) &&
               report != info.reports.end() &&
               report->found == server_report::reachability::answers &&
               info.reported_at - report->age >= since;
    });
}

void consensus::send_status()
{
    watchdog_message::status own{.can_vote = is_state_trusted() && is_disk_writable_,
                                 .state = availability_};
    own.can_lead = own.can_vote && !config_.is_witness && ineligible_reason_.empty();
    for (const auto& each : reports_) {
        if (each.found == server_report::reachability::unreachable)
            own.unreachable.set(static_cast<std::size_t>(each.node));
    }
    if (std::exchange(sent_status_, own) == own) return;
    if (vip_failed_at_) own.vip_failure_age = std::max(now_ - *vip_failed_at_, clock::duration{});
    for (const auto& each : peers_) send(each.info.id, own);
}

void consensus::on(const watchdog_message& message, const watchdog_message::status& body)
{
    auto& info = find(message.from)->info;
    if (!info.status) sent_status_.reset();  // the peer may be new, so resend our status
    info.status = body;
    info.status_at = now_;
}

void consensus::on_vip_result(bool has_failed, clock::time_point now)
{
    if (vip_failed_at_ && !has_failed) sent_status_.reset();
    vip_failed_at_ = has_failed ? std::optional{now} : std::nullopt;
    if (!has_failed || !vip_failing_since_) vip_failing_since_ = vip_failed_at_;
}

bool consensus::should_step_down_for_vip(clock::time_point now) const
{
    if (!can_decide(now) || !vip_failing_since_ || now < *vip_failing_since_ + vip_retry_timeout)
        return false;
    return std::ranges::any_of(peers_, [&](const peer& each) {
        const bool answers = now < each.acknowledged_at + 2 * config_.times.heartbeat;
        return answers && each.info.status && can_be_successor(each) &&
               accepts_clients(each.info.state()) && !would_hand_back(each) &&
               !has_recent_vip_failure(each.info, *vip_failing_since_);
    });
}

void consensus::leave(clock::time_point now, std::string why, bool keeps_serving)
{
    begin(now);
    if (role_ != role::leader || is_handing_over()) return;
    handover_ = {.reason = std::move(why), .keeps_serving = keeps_serving, .begun = now_};
    enter(handover_progress::step::polling);
    finish();
}

void consensus::enter(handover_progress::step next)
{
    handover_->at = next;
    if (is_revoking()) grant_until_ = clock::time_point::min();
    if (next == handover_progress::step::renewing && handover_->keeps_serving) {
        grant_until_ = lease_until_;
        grant_epoch_ = agreed_.memory.epoch;
    }
    send_heartbeats();
    handover_->polled_at = sent_at_;
}

bool consensus::can_be_successor(const peer& other) const
{
    return is_eligible_leader(other.info) && other.confirmed == persistent_.state.id;
}

/// Chooses the next leader. Prefers a node that accepts clients, then one that reaches the primary,
/// then one that can set the virtual IP, then one that is not draining, then one that can inherit
/// grants, then the oldest failure to set the virtual IP, then the highest wd_priority. Returns
/// null if no suitable node has answered in this step.
const consensus::peer* consensus::best_successor() const
{
    const auto rank = [this](const peer_status& info) {
        return std::tuple{!accepts_clients(info.state()),
                          cannot_reach(info.reports, persistent_.state.memory.primary),
                          has_recent_vip_failure(info, now_),
                          info.state(),
                          !info.status,
                          vip_failure_of(info),
                          -std::int64_t{info.priority}};
    };
    const peer* best = nullptr;
    for (const auto& each : peers_) {
        if (!can_be_successor(each) || each.acknowledged_at < handover_->polled_at) continue;
        if (!best || rank(each.info) < rank(best->info)) best = &each;
    }
    return best;
}

void consensus::hand_over()
{
    using step = handover_progress::step;
    const auto plan = *handover_;
    const auto is_awaited = [&](const peer& each) {
        const bool runs = plan.at == step::polling || each.replied_at >= plan.begun;
        return runs && is_alive(each.info, now_) && each.replied_at < plan.polled_at;
    };
    if (now_ < plan.polled_at + config_.times.heartbeat && std::ranges::any_of(peers_, is_awaited))
        return;
    const auto* const best = best_successor();
    if (!best) {
        const bool has_live_peer = std::ranges::any_of(peers_, [this](const peer& each) {
            return !each.info.is_witness && is_alive(each.info, now_);
        });
        if (has_live_peer && now_ < plan.begun + config_.times.election) return;
    } else if (plan.at == step::revoking) {
        if (grants_end() > now_) return;
        send(best->info.id, watchdog_message::handover{});
        lease_until_ = clock::time_point::min();
    } else if (!best->info.status || !gives_grants()) {
        // Revoke all write grants first: an older release cannot inherit them, and a successor that
        // finds writes forbidden assumes that there are none.
        return enter(step::revoking);
    } else if (plan.at == step::polling) {
        return enter(step::renewing);
    } else {
        send_succession(best->info.id);
    }
    step_down(plan.reason);
}

void consensus::send_succession(int to)
{
    watchdog_message::succession body;
    const auto add = [&](int holder, clock::time_point until) {
        if (until <= now_) return;
        body.holders.set(static_cast<std::size_t>(holder));
        body.grant_length = std::max(body.grant_length, until - now_);
    };
    for (const auto& each : peers_) add(each.info.id, each.grant_until);
    add(config_.self, grant_until_);
    send(to, body);
}

void consensus::on(const watchdog_message& message, const watchdog_message::handover&)
{
    on(message, watchdog_message::succession{});
}

void consensus::on(const watchdog_message& message, const watchdog_message::succession& body)
{
    if (message.term != persistent_.term || message.from != leader_ || !may_campaign(message.term))
        return;
    const auto& times = config_.times;
    inherited_holders_ = body.holders;
    inherited_until_ = now_ + times.outlasting(std::min(body.grant_length, times.election));
    start_election(message.term);
}

}  // namespace pgtorii::ha
