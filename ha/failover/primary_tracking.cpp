#include "ha/failover/primary_tracking.hpp"

#include "ha/failover/failover_candidate.hpp"
#include "ha/record/replication.hpp"
#include "ha/record/synchronous.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;

/// New LSNs are written to the state file at most once per position_period, unless the primary has
/// advanced by position_step bytes.
constexpr clock::duration position_period = 1s;
constexpr std::uint64_t position_step = 256 * 1024;

/// Whether all servers respond, as one primary and its standbys.
bool is_one_cluster(const cluster_evidence& observed)
{
    const auto& all = observed.servers;
    const auto writable = std::ranges::find_if(all, &server_evidence::is_writable);
    return writable != all.end() && std::ranges::all_of(all, [&](const server_evidence& each) {
               return !each.config.is_configured || each.id() == writable->id() ||
                      (each.is_standby() &&
                       each.facts.system_identifier == writable->facts.system_identifier);
           });
}

}  // namespace

/// Checks whether a restarted primary has lost WAL. A primary sends only WAL that it has flushed.
/// If it has less after a restart than a standby has replayed, it was restored from a backup, or
/// its name leads to another server.
void primary_tracking::check_restart()
{
    const auto* const server = record_.has_history ? primary() : nullptr;
    if (!server || record_.is_restored) return;
    if (server->progress.failing_since != clock::time_point{}) {
        for (const auto& each : observed_.servers) is_fresh(each, server->progress.failing_since);
    }
    const auto& facts = server->facts;
    if (!server->is_writable() || !observed_.is_complete ||
        facts.start_time == record_.start_time || facts.lsn == 0 || is_foreign(record_, facts) ||
        facts.timeline < record_.timeline)
        return;
    record_.is_restored = retained_position(record_, facts) < record_.replicated_lsn ||
                          is_behind_standby(record_, observed_, true);
    if (record_.is_restored || !is_behind_standby(record_, observed_, false))
        record_.start_time = facts.start_time;
    else
        is_fresh(*server, when_.now);
}

/// Returns true if a primary that has lost WAL is kept: a cluster manager has pointed its host name
/// at another server, or no standby has the missing WAL.
bool primary_tracking::accepts_restore() const
{
    if (!record_.is_restored || !primary()->is_writable() || primary()->is_lost ||
        is_foreign(record_, primary()->facts))
        return false;
    if (rules().has_manager && primary()->facts.timeline > record_.timeline) return true;
    return std::ranges::all_of(observed_.servers, [this](const server_evidence& each) {
        if (!each.config.is_configured || &each == primary()) return true;
        const bool has_followed = each.facts.timeline > record_.timeline;
        return each.is_standby() && is_position_known(each) &&
               streams_from(record_, observed_, each, *primary()) &&
               (has_followed ||
                (each.progress.has_same_receiver && each.facts.lsn == primary()->facts.lsn));
    });
}

/// Discards the recorded history if the configured servers belong to a different cluster.
void primary_tracking::forget_other_cluster(const std::function<void()>& end_plan)
{
    if (!record_.has_history || is_observer_ || (primary() && !observed_.is_complete)) return;
    // Another cluster may have reused the addresses. So a discovered primary is replaced only when
    // Patroni reports another leader.
    if (primary() && primary()->config.is_discovered) return;
    int count = 0;
    int foreign_count = 0;
    bool has_own = false;
    bool has_standby = false;
    for (const auto& each : observed_.servers) {
        count += each.config.is_configured ? 1 : 0;
        if (!each.answers) continue;
        const bool is_other = is_foreign(record_, each.facts);
        foreign_count += is_other ? 1 : 0;
        has_own = has_own || !is_other;
        has_standby = has_standby || each.facts.in_recovery;
    }
    if (has_own) state_.allows_new_cluster = false;
    const bool is_moved = !observed_.had_primary && record_.address != address_of(record_.primary);
    const bool is_reinitialized =
        !has_own && foreign_count > 0 &&
        (is_moved || is_one_cluster(observed_) ||
         (state_.allows_new_cluster && (foreign_count == count || has_standby)));
    // A single configured server is accepted even with another history: there is no alternative.
    const bool is_alone = count == 1 && condition() == primary_condition::other_history;
    if (primary() && !is_reinitialized && !is_alone) return;
    if (record_.plan.is_active()) end_plan();
    add_log(message_level::log, "the recorded primary is discarded",
            config_.discovers() && !primary()
                ? "The servers are discovered again."
                : "The configured servers do not match the state file pgtorii_ha.");
    record_.has_history = record_.is_fenced = record_.is_restored = false;
    record_.primary = -1;
    record_.system_identifier = record_.lsn = record_.timeline = 0;
    record_.sync = {};
    record_.moved.clear();
    if (is_reinitialized) record_.slots.clear();
    for (auto& node : record_.nodes) {
        auto state = node.state == node_state::detached ? node.state : node_state::serving;
        // Former and false primaries stay out of service even if the primary was removed from the
        // configuration.
        const bool was_primary =
            node.state == node_state::former_primary || node.state == node_state::false_primary;
        if (was_primary && !is_reinitialized && (count > 1 || config_.discovers()))
            state = node_state::former_primary;
        node = {.state = state, .identity = std::move(node.identity)};
    }
}

void primary_tracking::find_first_primary()
{
    if (config_.is_unused) return clear_alert("no primary");
    if (record_.has_history || record_.plan.is_active() || !observed_.is_complete) return;
    const bool is_stale =
        std::ranges::any_of(observed_.servers, [this](const server_evidence& each) {
            return each.was_probed() && each.probed_at < since_;
        });
    if (is_stale && !has_passed(since_ + probe_timeout)) return;
    const bool waits_for_manager =
        observed_.manager ? observed_.manager->has_leader
                          : rules().asks_patroni && !has_passed(observed_.started + probe_timeout);
    auto found = choose_first_primary(record_, observed_);
    const auto* const leader = config_.discovers() ? observed_.managers_leader() : nullptr;
    if (const auto* const newer = leader ? successor_of(*leader, observed_) : nullptr)
        found = {.reason = fmt::format(
                     "Patroni's leader is node {}, but node {} is a primary on a newer timeline.",
                     leader->id(), newer->id())};
    else if (waits_for_manager)
        found = {.reason = "Patroni's leader is not a backend, or does not respond as a primary."};
    else if (found.node >= 0 && observed_.find(found.node)->config.is_discovered)
        found = {.reason = "Patroni reports no leader."};
    if (found.node >= 0) return start_history(*observed_.find(found.node));
    if (is_observer_ || !has_passed(since_ + probe_timeout)) return;
    raise_alert("no primary", "no server can be used as the primary", found.reason,
                hint_to_promote(found.next_best));
    if (rules().promotes() && has_passed(observed_.started + rules().startup_grace))
        infer_down_primary();
}

/// If all servers except one are standbys, assumes that the down server was their primary. If
/// several are down, uses the one that a state file without a history names.
void primary_tracking::infer_down_primary()
{
    const server_evidence* down_server = nullptr;
    const server_evidence* newest = nullptr;
    int down_count = 0;
    for (const auto& each : observed_.servers) {
        if (!each.config.is_configured) continue;
        if (!each.is_standby()) {
            if (!each.is_lost || !each.has_failed) return;
            if (down_count++ == 0 || &each == primary()) down_server = &each;
        } else if (each.facts.is_receiving && !sender_of(record_, observed_, each)) {
            return;  // its primary may be alive
        } else if (!newest || each.facts.timeline > newest->facts.timeline) {
            newest = &each;
        }
    }
    if (!down_server || !newest || (down_count > 1 && down_server != primary())) return;
    auto assumed = *down_server;
    assumed.facts = {};
    assumed.facts.system_identifier = newest->facts.system_identifier;
    assumed.facts.timeline = newest->facts.timeline;
    // The primary's synchronous_standby_names is unknown. If all standbys respond, assume "*": that
    // is the safest value, and cannot block the failover.
    assumed.facts.synchronous_names = down_count == 1 ? "*" : newest->facts.synchronous_names;
    start_history(assumed);
}

/// Records the server as the primary of the timeline that it reports.
void primary_tracking::start_history(const server_evidence& server)
{
    const auto& facts = server.facts;
    clear_alert("no primary");
    record_.has_history = true;
    record_.primary = server.id();
    record_.address = address_of(server.id());
    record_.system_identifier = facts.system_identifier;
    record_.timeline = facts.timeline;
    record_.fork_lsn = facts.fork_lsn;
    record_.lsn = facts.lsn;
    record_.replicated_lsn = 0;
    state_.unstored.reset();
    record_.start_time = facts.start_time;
    record_.is_restored = false;
    record_.sync = {};
    for (const auto& each : observed_.servers) {
        auto& node = record_.edit(each.id());
        const bool is_older = each.has_facts && each.facts.timeline < facts.timeline;
        if (node.history == node_history::current || is_older) node.history = node_history::unknown;
        node.sync = sync_role::none;
        node.was_abandoned = false;
        changed_at(each.id()) = when_.now;
    }
    auto& own = record_.edit(server.id());
    own.history = node_history::current;
    own.needs_follow_command = own.needs_repointing = false;
    if (own.state != node_state::detached) own.state = node_state::serving;
    // An earlier process may have left a change of synchronous_standby_names unfinished.
    if (rules().owns_standby_names() && (facts.may_alter_system || !server.answers))
        record_.sync = {.is_owned = true, .is_changing = true};
    else
        track_synchronous_set(record_, observed_, server);
}

void primary_tracking::set_primary(const server_evidence& server)
{
    const int old = record_.primary;
    if (old != server.id()) {
        record_.previous_primary = old;
        for (const auto& each : observed_.servers) {
            auto& node = record_.edit(each.id());
            node.needs_follow_command =
                each.config.is_configured && !rules().follow_primary_command.empty();
            node.needs_repointing =
                each.config.is_configured && (rules().moves_standbys() || rules().seals_standbys());
            if (each.id() == old && node.state != node_state::detached)
                node.state = node_state::former_primary;
            else if (node.needs_follow_command && node.state == node_state::serving)
                node.state = node_state::rejoining;
        }
    }
    std::erase_if(record_.moved,
                  [&](const moved_standby& each) { return each.candidate == server.id(); });
    // Standbys that a canceled switchover has repointed go back to their previous upstream only if
    // the primary is unchanged.
    for (auto& each : record_.moved) {
        if (old != server.id()) each.host.clear();
    }
    record_.is_fenced = server.facts.fenced_timeline != 0;
    record_.edit(server.id()).state = node_state::serving;
    // A timeline number that is used twice no longer shows which history a server has.
    const bool reuses_timeline = record_.has_history && !is_foreign(record_, server.facts) &&
                                 server.facts.timeline <= record_.timeline && record_.timeline != 0;
    // An abandoned candidate may have taken the same timeline number, and passed it on to its
    // standbys.
    const bool may_share_timeline = std::ranges::any_of(observed_.servers, [&](const auto& each) {
        return each.id() != server.id() && record_.node(each.id()).was_abandoned &&
               !each.is_standby();
    });
    start_history(server);
    for (const auto& each : observed_.servers) {
        const bool is_rival = each.is_writable() && each.facts.timeline >= record_.timeline;
        if (each.config.is_configured && each.id() != server.id() &&
            (reuses_timeline || may_share_timeline || is_rival))
            record_.edit(each.id()).history = node_history::diverged;
    }
    clear_alert("commits wait");
    clear_alert("asynchronous");
}

/// Handles a new timeline on the primary: its host name now leads to a promoted standby, or it has
/// gone through an archive recovery.
void primary_tracking::adopt_new_timeline(const server_evidence& server)
{
    const auto message =
        fmt::format("node {} is on timeline {}", server.id(), server.facts.timeline);
    auto& event = add_event("new timeline", server.id(), message);
    event.outcome = "done";
    event.lost_bytes =
        record_.lsn - std::min(record_.lsn, retained_position(record_, server.facts));
    event.detail = fmt::format("At least {} bytes of WAL are known to be lost.", event.lost_bytes);
    add_log(event.lost_bytes > 0 ? message_level::warning : message_level::log, message,
            event.detail);
    ++record_.loss_count;
    start_history(server);
}

void primary_tracking::track_primary()
{
    const auto found = condition();
    const bool is_own =
        found == primary_condition::fit ||
        (found == primary_condition::detached && !is_foreign(record_, primary()->facts) &&
         primary()->facts.timeline == record_.timeline);
    if (!is_own || !primary()->is_writable()) return;
    if (record_.plan.step == plan_step::promoting && record_.plan.candidate == record_.primary)
        return;  // plan_runner::finish() records the new timeline
    const auto& server = *primary();
    if (server.facts.lsn != 0 && server.facts.start_time != record_.start_time)
        return;  // it has restarted, and has not been checked for lost WAL yet
    if (server.facts.timeline > record_.timeline) adopt_new_timeline(server);
    record_.address = address_of(server.id());
    record_.failover_slot_count = server.facts.failover_slot_count;
    if (!record_.sync.is_owned) track_synchronous_set(record_, observed_, server);
    if (server.facts.lsn != 0) note_positions(server);
}

/// Records the LSNs that later reveal whether a restarted server has lost WAL.
void primary_tracking::note_positions(const server_evidence& server)
{
    auto& latest = state_.unstored ? *state_.unstored : state_.unstored.emplace();
    latest.written = server.facts.lsn;
    latest.confirmed = std::max(latest.confirmed, confirmed_position(record_, observed_, server));
    for (const auto& each : observed_.servers) {
        if (is_current_standby(record_, each))
            latest.replicated =
                std::max(latest.replicated, std::min(each.facts.lsn, latest.written));
    }
}

void primary_tracking::store_positions()
{
    if (!state_.unstored || !record_.has_history || !primary()) return;
    auto stored = std::tie(record_.lsn, record_.sync.confirmed_lsn, record_.replicated_lsn);
    const std::tuple latest{state_.unstored->written,
                            std::max(state_.unstored->confirmed, record_.sync.confirmed_lsn),
                            std::max(state_.unstored->replicated, record_.replicated_lsn)};
    if (stored != latest) {
        const bool is_urgent = !primary()->is_writable() || primary()->is_lost ||
                               state_.unstored->written >= record_.lsn + position_step;
        if (!is_urgent && !has_passed(state_.position_stored_at + position_period)) return;
        state_.position_stored_at = when_.now;
        stored = latest;
    }
    state_.unstored.reset();
}

}  // namespace pgtorii::ha
