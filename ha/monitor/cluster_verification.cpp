// Whether a discovered server belongs to the cluster. Addresses are reused, so a listing proves
// nothing: the server must answer a probe as a standby on the primary's timeline.

#include "ha/monitor/cluster_state.hpp"

#include "ha/view/number_text.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

/// In a failover, the servers reach the new timeline one by one. A verified standby gets no new
/// reads meanwhile, but keeps its open transactions this long.
constexpr std::chrono::seconds verification_grace{5};

}  // namespace

cluster_view_ptr cluster_state::on_disconnected(int node, moment when)
{
    auto* const entry = find(node);
    if (!entry || !entry->config.is_discovered) return nullptr;
    entry->discovered.may_be_replaced = true;
    return publish_if_changed(when.wall);
}

cluster_view_ptr cluster_state::on_lags(const lag_reports& lags, moment when)
{
    for (const auto& [node, lag] : lags) {
        auto* const entry = find(node);
        if (!entry) continue;
        entry->discovered.lag = lag;
        entry->discovered.lag_reported_at = when.now;
    }
    settle(when);
    return publish_if_changed(when.wall);
}

/// Processes a probe of a discovered server. `node` still has the facts of the previous probe.
void cluster_state::note_discovered(record& node, const observation& observed)
{
    auto& discovered = node.discovered;
    if (observed.verdict != verdict::answered) {
        discovered.may_be_replaced =
            discovered.may_be_replaced || observed.verdict == verdict::absent || node.has_moved;
        return;
    }
    discovered.may_be_replaced = false;
    if (node.has_facts && observed.facts.start_time != node.facts.start_time) {
        discovered.is_admitted = false;
        discovered.standby_name.clear();
        node.generation_min = node.generation = ++node.generation_max;
    }
    if (!observed.facts.standby_name.empty() && observed.facts.standby_name != "walreceiver")
        discovered.standby_name = observed.facts.standby_name;
}

/// Returns the node that leads to the same server as a discovered one, and takes precedence; or -1.
int cluster_state::original_of(const record& node) const
{
    if (node.config.id == decided_.primary || node.facts.start_time.empty()) return -1;
    const bool is_leader = manager_ && manager_->leader == node.config.id;
    for (const auto& other : records_) {
        if (&other == &node || other.facts.start_time != node.facts.start_time ||
            other.facts.system_identifier != node.facts.system_identifier)
            continue;
        // Patroni's leader is no duplicate of its previous address, which may go on working.
        if (is_leader && other.config.is_discovered) continue;
        const bool precedes = other.config.is_discovered
                                  ? other.config.id < node.config.id && !other.config.is_draining
                                  : !may_be_several(other);
        const bool answers = other.look.found == verdict::answered;
        if (other.config.always_primary ||
            (answers && (precedes || other.config.id == decided_.primary)))
            return other.config.id;
    }
    return -1;
}

/// Returns the reason, if any, why its last probe disqualifies a discovered server.
down_reason cluster_state::objection_to(const record& node) const
{
    using enum down_reason;
    if (original_of(node) >= 0) return duplicate;
    const auto& facts = node.facts;
    const auto& recorded = decided_.node(node.config.id);
    const auto* const flagged = find(config_.flagged_primary());
    const auto system = flagged ? flagged->facts.system_identifier : decided_.system_identifier;
    const auto timeline = flagged ? flagged->facts.timeline : decided_.timeline;
    const bool is_trusted =
        node.config.is_listed_by_primary && node.has_facts && flagged && flagged->has_facts;
    const bool has_identifiers = system != 0 && facts.system_identifier != 0;
    if (!has_identifiers && !is_trusted) return unverified;
    if (has_identifiers && facts.system_identifier != system) return foreign_system;
    // The record may still describe the previous server with this ID.
    if (recorded.identity != node.config.identity) return unverified;
    if (node.config.id == decided_.primary) return none;
    if (!facts.in_recovery) return facts.timeline < timeline ? stale_timeline : unverified;
    if (is_trusted && (timeline == 0 || facts.timeline == 0)) return none;
    if (flagged) return facts.timeline == timeline ? none : unverified;
    const bool may_be_current =
        facts.is_timeline_minimum ? facts.timeline <= timeline : facts.timeline == timeline;
    return may_be_current && recorded.history == node_history::current ? none : unverified;
}

void cluster_state::verify(record& node)
{
    auto& discovered = node.discovered;
    if (discovered.objection == down_reason::none) discovered.objected_at = now_;
    discovered.objection = objection_to(node);
    // No grace period for a duplicate if pgtorii detects the primary itself: a second address of
    // the primary would look like a split brain.
    const bool has_grace =
        discovered.objection != down_reason::foreign_system &&
        (discovered.objection != down_reason::duplicate || !compares_histories());
    if (discovered.objection == down_reason::none) {
        discovered.is_admitted =
            !node.is_down && (discovered.is_admitted || !discovered.may_be_replaced);
    } else if (!has_grace || now_ >= discovered.objected_at + verification_grace) {
        discovered.is_admitted = false;
    }
}

/// Returns true if the node is hidden because another node represents the same server.
bool cluster_state::is_duplicate(const record& node)
{
    return !node.discovered.is_admitted && node.discovered.objection == down_reason::duplicate;
}

/// Whether another probe of this node may soon settle the verification of a discovered one.
bool cluster_state::helps_verification(const record& node) const
{
    const auto is_pending = [](const record& each) {
        const auto& discovered = each.discovered;
        return each.look.found == verdict::answered && discovered.objection != down_reason::none &&
               (discovered.is_admitted || discovered.objection == down_reason::unverified);
    };
    return node.config.always_primary ? std::ranges::any_of(records_, is_pending)
                                      : is_pending(node);
}

double cluster_state::weight_of(const record& node) const
{
    const int id = node.config.id;
    if (!node.config.is_discovered) return node.config.weight;
    const bool takes_reads = id != decided_.primary && !is_duplicate(node) && !is_excluded(node);
    return takes_reads ? node.config.weight : 0;
}

/// Whether Patroni's tag noloadbalance applies to the node's server.
bool cluster_state::is_excluded(const record& node) const
{
    return manager_ && std::ranges::any_of(manager_->no_load_balance, [&](int tagged) {
               return visible_id(tagged) == node.config.id;
           });
}

int cluster_state::visible_id(int node) const
{
    const auto* const entry = find(node);
    return entry && is_duplicate(*entry) ? original_of(*entry) : node;
}

void cluster_state::describe_discovered(node_view& out, const record& node) const
{
    const auto& discovered = node.discovered;
    out.is_discovered = true;
    out.start_time = std::max(0.0, fraction_from(node.facts.start_time).value_or(0));
    out.system_identifier = node.facts.system_identifier;
    out.ssl_name = node.config.ssl_name;
    if (out.application_name.empty()) out.application_name = discovered.standby_name;
    out.is_closed = out.is_closed || discovered.may_be_replaced;
    if (out.id == primary_) return;
    const bool is_in_doubt = discovered.may_be_replaced ||
                             discovered.objection != down_reason::none ||
                             node.look.found != verdict::answered;
    out.is_astray = out.is_astray || is_in_doubt;
    out.is_closed = out.is_closed || is_in_doubt || node.config.is_draining;
    if (!discovered.lag || !config_.delay.by_time) return;
    // If the discovery source's lag reports have stopped, assume that replay has made no progress
    // since the last one.
    const auto age =
        std::chrono::floor<std::chrono::microseconds>(now_ - discovered.lag_reported_at);
    const auto lag = age > 2 * config_.discovery_period ? *discovered.lag + age : *discovered.lag;
    out.replication_delay_time = std::max(out.replication_delay_time, lag);
}

}  // namespace pgtorii::ha
