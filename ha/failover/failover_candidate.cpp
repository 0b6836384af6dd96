#include "ha/failover/failover_candidate.hpp"

#include "ha/record/primary_condition.hpp"
#include "ha/record/replication.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <tuple>
#include <vector>

namespace pgtorii::ha {
namespace {

constexpr std::uint64_t default_lag_max = 1024 * 1024;  // Patroni's default

using server_list = std::vector<const server_evidence*>;

template <class Predicate>
server_list servers_where(const cluster_evidence& observed, Predicate is_wanted)
{
    server_list found;
    for (const auto& each : observed.servers) {
        if (each.config.is_configured && is_wanted(each)) found.push_back(&each);
    }
    return found;
}

/// Returns how many bytes of WAL a candidate may lack. With failover_command there is no default
/// limit, as in Pgpool-II, except for nodes that are down, which Pgpool-II never chooses.
std::uint64_t lag_limit(const failover_config& config, node_state state)
{
    if (config.lag_max >= 0) return static_cast<std::uint64_t>(config.lag_max);
    const bool is_unlimited = !config.failover_command.empty() && state == node_state::serving;
    return is_unlimited ? std::numeric_limits<std::uint64_t>::max() : default_lag_max;
}

/// Returns true if replay is paused because a setting such as max_connections is lower than on the
/// primary. PostgreSQL shuts down if such a standby is promoted.
bool would_shut_down(const server_evidence& standby, const server_evidence& primary)
{
    const auto& facts = standby.facts;
    return facts.replay == replay_activity::paused && facts.lsn < facts.received_lsn &&
           !std::ranges::equal(facts.hot_standby_settings, primary.facts.hot_standby_settings,
                               std::greater_equal<>{});
}

bool is_replay_blocked(const server_evidence& standby)
{
    return !has_replayed_all(standby) && standby.facts.replay != replay_activity::paused &&
           standby.progress.replayed_at < standby.progress.answered_at;
}

/// Returns why the standby must not be promoted automatically; empty if it may.
std::string objection_to_standby(const cluster_record& record, const cluster_evidence& observed,
                                 const failover_config& config, const server_evidence& standby)
{
    const int id = standby.id();
    const auto state = record.node(id).state;
    if (state == node_state::detached) return fmt::format("Node {} is detached.", id);
    if (standby.config.disallow_failover)
        return fmt::format("Node {} has DISALLOW_TO_FAILOVER.", id);
    if (standby.config.failover_priority == 0)
        return fmt::format("Node {} has backend_failover_priority 0.", id);
    if (standby.is_lost) return fmt::format("Node {} fails its health check.", id);
    const auto* const old = observed.find(record.primary);
    if (old && old->is_untrusted && !old->is_detached && !standby.has_lasting_certificate)
        return fmt::format("The certificate of node {} expires within a day.", id);
    if (old && would_shut_down(standby, *old))
        return fmt::format("Node {} would shut down if it were promoted: max_connections or a "
                           "similar setting is lower than on the primary. Raise it, and restart "
                           "the server.",
                           id);
    const auto proof = loss_with(record, observed, standby).proof;
    if (!proof.risk.empty() && config.requires_proof()) return proof.risk;
    if (!proof.evident_risk.empty() && config.guard != config::sync_guard::off)
        return proof.evident_risk;
    // WAL that no synchronous standby has received holds no acknowledged commit.
    const bool is_covered = proof.risk.empty() && record.sync.count > 0 && !record.sync.is_optional;
    const auto needed = is_covered ? record.sync.since_lsn : known_end_of_wal(record, observed);
    const auto lag = needed - std::min(needed, standby.facts.received_lsn);
    if (lag <= lag_limit(config, state)) return {};
    return fmt::format("Node {} lacks {} bytes of WAL, and failover_max_lag allows {}.", id, lag,
                       lag_limit(config, state));
}

/// The standby on the newest timeline with the most WAL, whatever its history; -1 if none answers.
int most_advanced_standby(const cluster_record& record, const cluster_evidence& observed)
{
    const auto standbys = servers_where(observed, [&](const server_evidence& each) {
        return each.is_standby() && !is_foreign(record, each.facts);
    });
    const auto best = std::ranges::max_element(standbys, {}, [](const server_evidence* each) {
        return std::tuple(each->facts.timeline, each->facts.received_lsn);
    });
    return best == standbys.end() ? -1 : (*best)->id();
}

/// Whether the standby has replayed all known WAL and found no commit that `promoted` lacks.
/// Checkpoints and the like move the position of a primary on which no client writes.
bool proves_no_loss(const server_evidence& standby, const server_evidence& promoted,
                    std::uint64_t end)
{
    const auto& last = promoted.facts.last_commit;
    return promoted.facts.fork_lsn != 0 && standby.facts.lsn >= end &&
           (end <= promoted.facts.fork_lsn || (!last.empty() && standby.facts.last_commit == last));
}

/// Returns why a server that was promoted outside pgtorii is not adopted; empty if it is.
std::string objection_to_promoted(const cluster_record& record, const cluster_evidence& observed,
                                  const failover_config& config, const server_evidence& promoted,
                                  clock::time_point failed_at)
{
    const int id = promoted.id();
    const auto& node = record.node(id);
    const auto& facts = promoted.facts;
    const auto& old = *observed.find(record.primary);
    if (is_foreign(record, facts)) return fmt::format("Node {} belongs to another cluster.", id);
    if (node.state == node_state::detached)
        return fmt::format("Node {} is not in recovery, but it is detached.", id);
    if (streams_from(record, observed, old, promoted)) return {};
    const bool is_old_writable = old.is_detached && !old.facts.in_recovery && record.timeline > 0;
    if (facts.timeline < record.timeline ||
        (is_old_writable && facts.timeline <= std::max(record.timeline, old.facts.timeline)))
        return fmt::format("Node {} is a former primary on timeline {}.", id, facts.timeline);

    const auto loss = loss_with(record, observed, promoted);
    const bool is_lossless = loss.is_known && loss.bytes == 0 && loss.proof.risk.empty();
    if (!is_lossless && config.promotes() && record.plan.step != plan_step::promoting &&
        record.plan.commands_run.empty() &&
        choose_candidate(record, observed, config, true).node >= 0)
        return fmt::format("Node {} was promoted, but a standby has more WAL.", id);
    // A promotion that an earlier failover started can finish long after the primary has resumed
    // committing. plan.loss is empty until the current failover starts a promotion.
    const bool may_be_left_over =
        node.was_abandoned && record.plan.loss.empty() && !record.node(old.id()).has_standby_signal;
    const auto& risk = config.requires_proof() ? loss.proof.risk : loss.proof.evident_risk;
    if (may_be_left_over && !risk.empty() && config.guard != config::sync_guard::off) return risk;
    // Any other promotion after the primary failed was deliberate, so it is accepted.
    if (promoted.progress.standby_at > failed_at) return {};
    if (node.state == node_state::former_primary && facts.timeline == record.timeline)
        return fmt::format("Node {} is a former primary.", id);

    const auto standbys =
        servers_where(observed, [&](const auto& each) { return is_current_standby(record, each); });
    if (node.history == node_history::diverged) {
        // The primary's last answer may be seconds old, so a more recent source must confirm the
        // end of its WAL.
        const bool is_wal_end_confirmed =
            old.is_writable() || std::ranges::any_of(standbys, [](auto* each) {
                return each->progress.streamed_to_end;
            });
        const bool may_return =
            !config.detaches_false_primary && (!config.promotes() || old.is_detached);
        if (is_lossless && is_wal_end_confirmed && may_return && facts.timeline > record.timeline)
            return {};
        return fmt::format(
            "Node {} is a false primary: it was promoted while the primary was taking writes.", id);
    }
    if (is_lossless || (old.is_writable() && old.facts.fenced_timeline != 0 && !record.is_fenced))
        return {};
    const bool is_followed = has_standbys(record, observed, promoted);
    for (const auto* each : standbys) {
        if (loss.is_known ? each->facts.received_lsn > facts.fork_lsn : !is_followed)
            return fmt::format("Node {} was promoted, but node {} may have commits that it lacks.",
                               id, each->id());
    }
    if (config.has_manager) return {};
    if (!loss.proof.risk.empty() && (loss.is_known || !is_followed)) return loss.proof.risk;
    if (!loss.is_known && !is_followed && record.lsn != 0)
        return fmt::format(
            "Node {} was promoted and restarted, and it is not known which commits it lacks.", id);
    if (loss.bytes == 0 || (is_followed && loss.bytes <= lag_limit(config, node.state))) return {};
    return fmt::format("Node {} was promoted, but lacks {} bytes of the primary's WAL.", id,
                       loss.bytes);
}

/// Returns why a writable server can't be the primary of a cluster with no recorded history; empty
/// if it can.
std::string objection_to_first(const cluster_record& record, const cluster_evidence& observed,
                               const server_evidence& server)
{
    const int id = server.id();
    const auto& facts = server.facts;
    const auto* const recorded = observed.find(record.primary);
    if (recorded && !recorded->answers)
        return fmt::format("Node {} was the primary, and does not respond.", record.primary);
    if (facts.timeline != 0 && facts.fenced_timeline == facts.timeline)
        return fmt::format("Node {} was made read-only for a switchover.", id);
    const auto others = servers_where(observed, [&](const auto& each) { return each.id() != id; });
    const auto state = record.node(id).state;
    if ((state == node_state::former_primary || state == node_state::down) &&
        !std::ranges::all_of(others, &server_evidence::is_standby))
        return fmt::format("Node {} is marked down in pgpool_status, and may have been replaced.",
                           id);
    const auto standbys = servers_where(observed, [&](const server_evidence& each) {
        return each.is_standby() &&
               (each.facts.system_identifier == facts.system_identifier ||
                each.facts.system_identifier == 0 || facts.system_identifier == 0);
    });
    if (standbys.empty() && std::ranges::any_of(others, &server_evidence::is_standby))
        return fmt::format("Node {} has a different system identifier than the standbys.", id);
    for (const auto* each : standbys) {
        if (facts.timeline != 0 && each->facts.timeline > facts.timeline)
            return fmt::format("Node {} is on an older timeline than the standby node {}.", id,
                               each->id());
        const bool is_past_fork = facts.fork_lsn != 0 && each->facts.timeline < facts.timeline &&
                                  !proves_no_loss(*each, server, each->facts.received_lsn) &&
                                  each->facts.received_lsn > facts.fork_lsn;
        if (is_past_fork && facts.receivers.empty() && id != record.primary)
            return fmt::format("Node {} was promoted, but node {} has WAL that it lacks.", id,
                               each->id());
    }
    return {};
}

}  // namespace

wal_loss loss_with(const cluster_record& record, const cluster_evidence& observed,
                   const server_evidence& successor)
{
    const auto& facts = successor.facts;
    const auto end = known_end_of_wal(record, observed);
    auto position = facts.in_recovery ? facts.received_lsn : facts.fork_lsn;
    if (successor.id() == record.primary && !facts.in_recovery)
        position = retained_position(record, facts);
    const bool is_on_timeline =
        facts.in_recovery || record.node(successor.id()).history == node_history::current
            ? record.node(successor.id()).history == node_history::current
            : facts.timeline > record.timeline;
    if (!is_on_timeline)
        position = position == 0 ? record.fork_lsn : std::min(position, record.fork_lsn);
    if (is_foreign(record, facts)) position = 0;
    const bool is_proven_lossless =
        is_on_timeline && std::ranges::any_of(observed.servers, [&](const auto& each) {
            return is_current_standby(record, each) && proves_no_loss(each, successor, end);
        });
    if (is_proven_lossless) position = end;
    // `position` covers every commit that the successor itself has confirmed: a promotion replays
    // all received WAL, and nothing is confirmed after it.
    const int checked = is_on_timeline ? successor.id() : -1;
    auto proof = prove_commits(record, observed, checked, position);
    if (!is_on_timeline && record.sync.count > 0)
        proof.risk = proof.evident_risk =
            fmt::format("Node {} is not on the primary's timeline.", successor.id());
    const bool is_exact = position != 0 && (!facts.in_recovery || is_position_known(successor));
    return {.bytes = !is_exact ? 0 : end - std::min(end, position),
            .proof = std::move(proof),
            .is_known = position != 0};
}

candidate choose_candidate(const cluster_record& record, const cluster_evidence& observed,
                           const failover_config& config, bool needs_replay)
{
    auto standbys =
        servers_where(observed, [&](const auto& each) { return is_current_standby(record, each); });
    if (standbys.empty()) {
        return {.reason = "No reachable standby is on the primary's timeline.",
                .next_best = most_advanced_standby(record, observed)};
    }
    const auto serves = [&](const server_evidence* each) {
        return record.node(each->id()).state == node_state::serving;
    };
    std::ranges::sort(standbys, std::greater<>{}, [&](const server_evidence* each) {
        return std::tuple(each->facts.received_lsn, serves(each), each->config.failover_priority,
                          each->facts.failover_slot_count,
                          each->facts.replay != replay_activity::paused, -each->id());
    });
    const auto& newest = *standbys.front();
    if (config.is_by_id)
        std::ranges::sort(standbys, {}, [&](auto* each) {
            const bool loses_commits =
                !loss_with(record, observed, *each).proof.evident_risk.empty();
            return std::tuple(loses_commits, !serves(each), -each->config.failover_priority,
                              each->id());
        });
    std::string reasons;
    for (const auto* each : standbys) {
        auto reason = objection_to_standby(record, observed, config, *each);
        if (reason.empty() && needs_replay && is_replay_blocked(*each))
            reason =
                fmt::format("WAL replay on node {} is blocked, probably by a query.", each->id());
        if (reason.empty()) {
            if (each->facts.received_lsn < newest.facts.received_lsn)
                reason = fmt::format("Node {} has newer data, which will be lost.", newest.id());
            return {.node = each->id(), .reason = reason};
        }
        if (!reasons.contains(reason)) reasons += (reasons.empty() ? "" : " ") + reason;
    }
    for (const auto* each : standbys) {
        if (is_position_known(*each) || !each->facts.may_have_more_wal) continue;
        return {.reason = fmt::format(
                    "Node {} was restarted, and may have more WAL than it reports: let it finish "
                    "its replay, without a pause or recovery_min_apply_delay.{}",
                    each->id(),
                    each->facts.replay != replay_activity::unknown
                        ? ""
                        : " Its restore_command must return, and unless sr_check_user has "
                          "pg_monitor, it needs a primary_conninfo."),
                .next_best = each->id()};
    }
    const auto* const old = observed.find(record.primary);
    const bool would_fail = old && would_shut_down(newest, *old);
    return {.reason = reasons, .next_best = would_fail ? -1 : newest.id()};
}

std::string missing_seals(const cluster_record& record, const cluster_evidence& observed,
                          const failover_config& config, const server_evidence& successor)
{
    if (!config.requires_proof() || !config.fence_command.empty()) return {};
    return loss_with(record, observed, successor).proof.unsealed;
}

wal_transfer choose_wal_transfer(const cluster_record& record, const cluster_evidence& observed,
                                 const failover_config& config, bool needs_replay)
{
    const auto standbys =
        servers_where(observed, [&](const auto& each) { return is_current_standby(record, each); });
    if (standbys.empty()) return {};
    const auto& newest = **std::ranges::max_element(standbys, {}, [](const server_evidence* each) {
        return std::tuple(each->facts.received_lsn, each->config.failover_priority);
    });
    auto by_position = config;
    by_position.is_by_id = false;
    const auto* const best =
        observed.find(choose_candidate(record, observed, by_position, needs_replay).node);
    if (best && best->facts.received_lsn == newest.facts.received_lsn) return {};
    auto afterwards = observed;
    for (auto& each : afterwards.servers) {
        if (is_current_standby(record, each) && each.facts.may_alter_system &&
            each.facts.replay != replay_activity::paused &&
            !(needs_replay && is_replay_blocked(each)))
            each.facts.lsn = each.facts.received_lsn = newest.facts.received_lsn;
    }
    const auto* const next =
        afterwards.find(choose_candidate(record, afterwards, config, needs_replay).node);
    if (!next || next->id() == newest.id() || next->facts.received_lsn < newest.facts.received_lsn)
        return {};
    return {.from = newest.id(), .to = next->id()};
}

candidate choose_promoted(const cluster_record& record, const cluster_evidence& observed,
                          const failover_config& config, clock::time_point failed_at)
{
    if (!observed.find(record.primary)) return {};
    auto promoted = servers_where(observed, [&](const server_evidence& each) {
        return each.is_writable() && each.id() != record.primary &&
               (!each.is_lost || each.is_detached);
    });
    std::ranges::sort(promoted, std::greater<>{}, [&](const server_evidence* each) {
        return std::tuple(!is_foreign(record, each->facts), each->facts.timeline > record.timeline,
                          each->facts.fork_lsn, each->facts.timeline, each->facts.receivers.size(),
                          -each->id());
    });
    candidate refused;
    for (const auto* each : promoted) {
        auto reason = objection_to_promoted(record, observed, config, *each, failed_at);
        if (reason.empty()) return {.node = each->id()};
        if (refused.reason.empty())
            refused = {.reason = std::move(reason), .next_best = each->id()};
    }
    return refused;
}

candidate choose_first_primary(const cluster_record& record, const cluster_evidence& observed)
{
    const auto writable =
        servers_where(observed, [](const auto& each) { return each.is_writable(); });
    candidate refused{.reason = "No server responds as a primary.",
                      .next_best = most_advanced_standby(record, observed)};
    server_list eligible;
    for (const auto* each : writable) {
        auto reason = objection_to_first(record, observed, *each);
        if (reason.empty() && each->id() == record.primary) return {.node = each->id()};
        if (reason.empty())
            eligible.push_back(each);
        else
            refused.reason = std::move(reason);
        const auto* const standby = observed.find(refused.next_best);
        if (!standby || streams_from(record, observed, *standby, *each))
            refused.next_best = each->id();
    }
    if (eligible.empty()) return refused;
    const auto is_followed = [&](const server_evidence* each) {
        return has_standbys(record, observed, *each) ||
               std::ranges::any_of(each->facts.receivers, [](const auto& row) {
                   return row.state.empty() || row.state == "streaming";
               });
    };
    const auto* const best =
        *std::ranges::max_element(eligible, {}, [&](const server_evidence* each) {
            return std::tuple(is_followed(each), each->facts.timeline);
        });
    // A higher timeline decides only if the other primary wrote nothing after the fork.
    for (const auto* each : writable) {
        const bool is_rival =
            is_followed(best) ? is_followed(each) : std::ranges::count(eligible, each) > 0;
        if (is_rival && each->facts.system_identifier == best->facts.system_identifier &&
            each->facts.timeline != best->facts.timeline &&
            each->facts.lsn > best->facts.fork_lsn && each->facts.fenced_timeline == 0 &&
            record.node(each->id()).state != node_state::former_primary &&
            record.node(each->id()).state != node_state::down) {
            return {.reason = fmt::format("Nodes {} and {} are both primaries, and each may have "
                                          "commits that the other lacks.",
                                          each->id(), best->id()),
                    .next_best = best->id()};
        }
    }
    return {.node = best->id()};
}

}  // namespace pgtorii::ha
