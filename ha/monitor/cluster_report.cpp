// Produces the log events and the published view of the cluster.

#include "ha/monitor/cluster_state.hpp"

#include "ha/monitor/primary_outage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

std::string host_and_port_of(const node_config& node)
{
    return fmt::format("{}:{}", node.hostname, node.port);
}

}  // namespace

// Queues an event about a server for the log, as do the tell_*() functions below.
void cluster_state::tell(cluster_event::kind what, const record& node, std::string cause)
{
    events_.push_back({.what = what,
                       .node = node.config.id,
                       .other_node = decided_.primary,
                       .place = host_and_port_of(node.config),
                       .cause = std::move(cause)});
}

void cluster_state::tell_returns()
{
    for (auto& node : records_) {
        const bool has_returned = std::exchange(node.has_returned, false);
        // Log the return only of a usable node. For the others, tell_fitness() logs why they are
        // not.
        if (has_returned && unfitness_of(node) == down_reason::none)
            tell(cluster_event::kind::node_up, node);
    }
}

std::string cluster_state::why_lost(const record& node) const
{
    if (is_detached(node)) return "An administrator has detached it.";
    if (node.is_down || node.look.found != verdict::answered) return node.cause;
    if (node.has_facts && node.facts.in_recovery) return "It is in recovery now.";
    if (flaw_of(node) == down_reason::foreign_system) return "Its system identifier differs.";
    if (flaw_of(node) == down_reason::stale_timeline)
        return fmt::format("Its timeline {} is older than the cluster's {}.", node.facts.timeline,
                           decided_.timeline);
    return "SHOW POOL_FAILOVERS gives the cause.";
}

void cluster_state::tell_primary(int before)
{
    using enum cluster_event::kind;
    if (is_raw()) {
        if (primary_ >= 0) tell(main_found, records_[static_cast<std::size_t>(primary_)]);
        return;
    }
    if (find(before)) {
        const auto& node = records_[static_cast<std::size_t>(before)];
        tell(primary_lost, node, why_lost(node));
    }
    if (primary_ >= 0) tell(primary_found, records_[static_cast<std::size_t>(primary_)]);
}

void cluster_state::tell_fitness()
{
    using enum cluster_event::kind;
    for (auto& node : records_) {
        // A down node has already been logged. Its other problems matter only when it responds
        // again.
        if (node.is_down || !node.config.is_configured) {
            node.told = down_reason::none;
            continue;
        }
        const auto before = std::exchange(node.told, unfitness_of(node));
        if (node.told == before) continue;
        switch (node.told) {
        case down_reason::none: tell(node_up, node); break;
        case down_reason::second_primary: tell(second_primary, node); break;
        case down_reason::stale_timeline: tell(stale_timeline, node); break;
        case down_reason::foreign_system: tell(foreign_system, node); break;
        case down_reason::replaced: tell(main_replaced, node); break;
        case down_reason::duplicate:
            tell(duplicate_found, node);
            events_.back().other_node = original_of(node);
            break;
        case down_reason::unverified:  // briefly normal; listed as a problem if it lasts
        // These were logged when they occurred.
        case down_reason::administrator:
        case down_reason::failover:
        case down_reason::remembered:
        case down_reason::unreachable: break;
        }
    }
}

void cluster_state::tell_search(clock::time_point now)
{
    using enum cluster_event::kind;
    if (!is_searching() || records_.empty()) {
        search_start_.reset();
        search_warning_given_ = false;
        return;
    }
    if (!search_start_) {
        // The first round of probes at startup does not count as a search.
        if (!had_primary_ && !is_seen_by_all()) return;
        search_start_ = now;
        tell(search_started, records_.front());
    }
    const auto limit = config_.search_warning_after;
    // While an administrator has detached the primary, no other one is expected.
    if (decided_.node(decided_.primary).state != node_state::detached && !search_warning_given_ &&
        limit > 0ms && now - *search_start_ >= limit) {
        search_warning_given_ = true;
        tell(search_is_long, records_.front());
    }
}

node_status cluster_state::status_of(const record& node) const
{
    if (!node.config.is_configured) return node_status::unused;
    if (why_down(node) != down_reason::none) return node_status::down;
    return node.was_connected ? node_status::up : node_status::waiting;
}

node_role cluster_state::role_of(const record& node) const
{
    if (node.config.id == primary_) return node_role::primary;
    return node.has_facts ? node_role::standby : node_role::unknown;
}

node_view cluster_state::describe(const record& node, double weight_sum) const
{
    node_view out;
    out.id = node.config.id;
    if (is_duplicate(node)) return out;
    out.hostname = node.config.hostname;
    out.port = node.config.port;
    out.addresses = node.addresses;
    out.connect_timeout = node.config.connect_timeout;
    out.weight = weight_of(node);
    out.weight_normalized = weight_sum > 0 ? out.weight / weight_sum : 0;
    out.status = status_of(node);
    if (out.status == node_status::down) out.why_down = why_down(node);
    out.role = role_of(node);
    // Whether the server responds is taken from the health check, or from the replication check
    // (sr_check) if health checks have not run yet or are skipped.
    const bool is_checked =
        node.config.health_period.count() > 0 && node.check.number > 0 && !is_detached(node);
    out.answers = (is_checked ? node.check : node.look).found == verdict::answered;
    out.may_be_in_recovery = may_be_in_recovery(node);
    const bool is_demoted =
        node.config.id == primary_ && node.facts.in_recovery && !out.may_be_in_recovery;
    out.is_failing = out.is_valid() && (has_failed(node) || is_demoted);
    out.rejects_logins = lets_nobody_in(node);
    out.is_closed =
        node.restriction == local_restriction::draining || out.rejects_logins || out.is_failing;
    out.generation = node.generation;
    out.generation_min = node.generation_min;
    out.generation_max = node.generation_max;
    out.is_doubtful = out.is_valid() && !node.config.disallow_failover &&
                      (lets_nobody_in(node) || node.failure_count > 0);
    if (node.has_facts) {
        out.pg_role = node.facts.in_recovery ? node_role::standby : node_role::primary;
    }
    out.always_primary = node.config.always_primary;
    out.disallow_failover = node.config.disallow_failover;
    out.data_directory = node.config.data_directory;
    out.application_name = node.config.application_name;
    describe_replication(out, node);
    if (node.config.is_discovered) describe_discovered(out, node);
    return out;
}

void cluster_state::describe_replication(node_view& out, const record& node) const
{
    out.replay_lsn = node.facts.lsn;
    out.timeline = node.facts.timeline;
    out.connection_count_max = node.facts.connection_count_max;
    out.is_read_only = node.facts.is_read_only;
    out.has_strict_isolation = node.facts.has_strict_isolation;
    out.is_several = node.is_several;
    out.may_be_several = may_be_several(node);
    out.is_astray = is_astray(node);
    if (is_raw() || primary_ < 0 || node.config.id == primary_) return;
    // A former primary replays nothing, so it has no lag.
    if (!out.is_valid() && out.pg_role == node_role::primary) return;
    const auto& primary = records_[static_cast<std::size_t>(primary_)].facts;
    if (!node.is_several) out.replication_delay_time = delays_.time_of(node.config.id);
    const bool is_measured =
        config_.delay.is_measured && config_.delay.command.empty() && !node.is_several;
    if (is_measured && node.has_facts && primary.lsn > node.facts.lsn) {
        const auto distance = primary.lsn - node.facts.lsn;
        constexpr auto limit = std::numeric_limits<std::int64_t>::max();
        out.replication_delay = distance > static_cast<std::uint64_t>(limit)
                                    ? limit
                                    : static_cast<std::int64_t>(distance);
    }
    describe_stream(out, node, records_[static_cast<std::size_t>(primary_)]);
}

/// Finds the standby in pg_stat_replication by backend_application_name, or else by the name that
/// it reports itself. If several rows have that name, only values that they share are used.
void cluster_state::describe_stream(node_view& out, const record& node, const record& primary) const
{
    const auto& name = node.config.application_name;
    const auto& own = node.facts;
    if (!name.empty() &&
        std::ranges::count(config_.nodes, name, &node_config::application_name) == 1) {
        for (const auto& row : primary.facts.receivers) {  // the last match wins, as in Pgpool-II
            if (row.application_name != name) continue;
            out.replication_state = row.state;
            out.replication_sync_state = row.sync_state;
        }
        if (!out.replication_state.empty() || own.standby_name.empty()) return;
    }
    if (node.look.found != verdict::answered || !own.is_receiving) return;
    const auto sender = std::ranges::find_if(records_, [&own](const record& each) {
        return each.config.hostname == own.sender_host && each.config.port == own.sender_port;
    });
    const auto& rows = (sender == records_.end() ? primary : *sender).facts.receivers;
    const auto agreed = [&](std::string replication_row::* column) {
        std::optional<std::string> value;
        for (const auto& row : rows) {
            if (row.application_name != own.standby_name) continue;
            if (value && *value != row.*column) return std::string{};
            value = row.*column;
        }
        return value.value_or("");
    };
    out.replication_state = agreed(&replication_row::state);
    if (out.replication_state.empty()) out.replication_state = "streaming";
    out.replication_sync_state = agreed(&replication_row::sync_state);
}

cluster_view_ptr cluster_state::publish_if_changed(std::chrono::system_clock::time_point wall)
{
    double weight_sum = 0;
    for (const auto& node : records_) {
        if (node.config.is_configured) weight_sum += weight_of(node);
    }
    auto next = std::make_shared<cluster_view>();
    next->epoch = view_ ? view_->epoch + 1 : 1;
    const auto* const primary = find(primary_);
    const bool is_draining = primary && compares_histories() &&
                             (decided_.plan.holds_clients() || primary->facts.fenced_timeline != 0);
    next->primary = is_draining ? -1 : primary_;
    next->leaving = is_draining ? primary_ : -1;
    for (const auto& node : records_) {
        auto& out = next->nodes.emplace_back(describe(node, weight_sum));
        const auto* const before = view_ && static_cast<std::size_t>(out.id) < view_->nodes.size()
                                       ? &view_->nodes[static_cast<std::size_t>(out.id)]
                                       : nullptr;
        const bool is_same = before && before->status == out.status && before->role == out.role;
        out.last_status_change = is_same ? before->last_status_change : wall;
    }
    if (next->primary < 0 ? !config_.is_unused
                          : next->nodes[static_cast<std::size_t>(next->primary)].is_closed) {
        next->outage = explain_outage(*next, decided_, evidence(), config_.failover, now_);
        if (next->outage.stalled_since && view_ && view_->outage.stalled_since &&
            view_->outage.needs_administrator == next->outage.needs_administrator)
            next->outage.stalled_since = view_->outage.stalled_since;
    }
    if (next->primary >= 0) {
        // loss_count changes whenever commits may have been lost. Without timelines to compare,
        // that is true of every change of primary, so the primary's node ID serves as the value.
        next->loss_count =
            compares_histories() ? decided_.loss_count : static_cast<std::uint64_t>(primary_);
        next->is_synchronous = decided_.sync.count > 0 || decided_.sync.is_owned ||
                               !primary->facts.synchronous_names.value_or("").empty();
    } else if (view_) {
        next->loss_count = view_->loss_count;
        next->is_synchronous = view_->is_synchronous;
    }
    if (view_ && view_->primary == next->primary && view_->leaving == next->leaving &&
        view_->nodes == next->nodes && view_->outage == next->outage &&
        view_->loss_count == next->loss_count && view_->is_synchronous == next->is_synchronous)
        return nullptr;
    view_ = std::move(next);
    return view_;
}

}  // namespace pgtorii::ha
