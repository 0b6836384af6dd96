// Compares successive probes of each server to detect a restart, a replaced server and progress,
// and collects the results in the cluster_evidence on which failover decisions are based.

#include "ha/monitor/cluster_state.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// At startup, the first writable server waits this long for the other servers to be probed.
constexpr clock::duration startup_probe_wait = 900ms;
/// An ordinary restart refuses connections for less than this.
constexpr clock::duration restart_time = 10s;

}  // namespace

/// Detects an address that leads to several servers: a single server never returns to an earlier
/// start time.
void cluster_state::note_start(record& node)
{
    constexpr std::size_t remembered_max = 16;
    auto& known = node.start_times;
    const auto& start_time = node.facts.start_time;
    if (start_time.empty() || node.is_several || (!known.empty() && known.back() == start_time))
        return;
    node.is_several = std::ranges::contains(known, start_time);
    if (node.is_several) tell(cluster_event::kind::several_found, node);
    if (known.size() == remembered_max) known.erase(known.begin());
    known.push_back(start_time);
}

void cluster_state::note_addresses(record& node, const observation& observed)
{
    if (observed.addresses.empty() || observed.addresses == node.addresses) return;
    if (!node.addresses.empty() &&
        !std::ranges::is_permutation(observed.addresses, node.addresses)) {
        // Do not log this for a load-balanced reader endpoint, whose address changes all the time.
        if (!node.is_several) tell(cluster_event::kind::node_renamed, node);
        node.successor_generation = node.generation = ++node.generation_max;
        node.has_moved = true;
        // Only an answer can show that the new addresses lead to the same server.
        if (observed.verdict != verdict::answered) close_old_connections(node, std::nullopt);
    }
    node.addresses = observed.addresses;
}

/// Once the primary stops accepting connections, new ones may reach a different server at its
/// address. Give them a new generation number, to tell them from the old connections.
void cluster_state::expect_successor(record& node) const
{
    if (node.config.id == primary_ && !is_raw() && !node.successor_generation)
        node.successor_generation = ++node.generation_max;
}

/// If a different server answers at the primary's address, connections to the previous one must not
/// write again, because that server may still be running.
void cluster_state::note_identity(record& node, const server_facts& facts)
{
    const auto& before = node.facts;
    const bool has_moved = std::exchange(node.has_moved, false);
    const auto successor = std::exchange(node.successor_generation, std::nullopt);
    node.was_writable = node.was_writable || !facts.in_recovery;
    const bool is_same_run = node.has_facts && facts.start_time == before.start_time;
    const bool differs = node.has_facts && (facts.timeline != before.timeline ||
                                            facts.system_identifier != before.system_identifier ||
                                            facts.in_recovery != before.in_recovery);
    // At the same address, a plain restart has ended the old connections by itself, and a promotion
    // keeps them valid. At another address, the server must prove to be the same.
    const bool is_other = has_moved ? !is_same_run || differs : !is_same_run && differs;
    if (is_other) close_old_connections(node, facts.in_recovery ? std::nullopt : successor);
}

/// Closes the connections to the primary at once, except those of generation `kept` and later.
void cluster_state::close_old_connections(record& node, std::optional<std::uint32_t> kept)
{
    if (node.config.id != primary_ || is_raw()) return;
    node.generation = ++node.generation_max;
    node.generation_min = std::max(node.generation_min, kept.value_or(node.generation));
    if (!node.config.always_primary) return;
    // Close the other configured nodes' connections too: through a reader endpoint they may lead to
    // the new primary, or to the former one.
    for (auto& other : records_) {
        if (&other != &node && !other.config.is_discovered)
            other.generation_min = other.generation = ++other.generation_max;
    }
}

void cluster_state::note_progress(record& node, const server_facts& facts)
{
    const auto& before = node.facts;
    auto& progress = node.progress;
    const bool is_same_run = node.has_facts && facts.start_time == before.start_time;
    progress.answered_at = node.look.begun;
    progress.answer_ended = now_;
    const bool has_moved = !is_same_run || facts.lsn != before.lsn;
    if (has_moved) progress.replayed_at = node.look.begun;
    // A probe reads the wait event after the LSN, and replay may advance in between. So a wait for
    // WAL is valid only for the LSN that the next probe reads.
    progress.is_out_of_wal =
        !has_moved && (progress.is_out_of_wal || before.replay == replay_activity::waits_for_wal);
    progress.has_received = is_same_run && facts.received_lsn > before.received_lsn;
    progress.keeps_up = is_same_run && facts.lsn > before.lsn && facts.lsn >= before.received_lsn;
    progress.has_same_receiver = facts.receiver_pid == before.receiver_pid || node.is_several;
    if (facts.in_recovery) {
        progress.standby_at = node.look.begun;
        return;
    }
    if (!node.has_facts || before.in_recovery) progress.writable_since = now_;
    if (!first_claim_) first_claim_ = now_;
    if (node.config.id != decided_.primary) return;
    for (auto& each : records_)
        each.progress.streamed_to_end =
            each.look.found == verdict::answered && each.facts.is_receiving;
}

bool cluster_state::is_seen_by_all() const
{
    return std::ranges::all_of(records_, [](const record& node) {
        return node.look.number > 0 || !node.config.is_configured;
    });
}

/// Returns true if the primary should be probed again. Only a later answer of the primary shows
/// that another writable server is a false primary.
bool cluster_state::wants_second_look(const record& node) const
{
    if (!compares_histories() || node.config.id != primary_) return false;
    return std::ranges::any_of(records_, [&node](const record& other) {
        return &other != &node && !is_duplicate(other) && other.look.found == verdict::answered &&
               !other.facts.in_recovery && other.progress.writable_since >= node.look.begun;
    });
}

cluster_evidence cluster_state::evidence() const
{
    cluster_evidence observed{.servers = {},
                              .primary = primary_,
                              .started = started_,
                              .had_primary = had_primary_,
                              .manager = manager_responds_ ? manager_ : std::nullopt};
    observed.is_complete = had_primary_ || is_seen_by_all() ||
                           (first_claim_ && now_ >= *first_claim_ + startup_probe_wait);
    if (observed.manager) observed.manager->leader = visible_id(observed.manager->leader);
    for (const auto& node : records_) {
        if (is_duplicate(node)) {
            observed.servers.push_back({.config = node.config});
            observed.servers.back().config.is_configured = false;
            continue;
        }
        server_evidence out{.config = node.config, .facts = node.facts, .progress = node.progress};
        out.probed_at = node.look.begun;
        out.has_facts = node.has_facts;
        out.answers = node.look.found == verdict::answered;
        out.is_absent = node.look.number > 0 && node.look.found == verdict::absent;
        out.is_refusing = node.look.found == verdict::refused;
        out.is_unverified = is_unverified(node);
        out.is_closed = lets_nobody_in(node);
        const auto grace_period = std::max<clock::duration>(
            restart_time, node.config.retry_delay * node.config.failure_count_max);
        out.is_restart_overdue =
            out.is_closed && node.closed_since && now_ >= *node.closed_since + grace_period;
        out.has_failed = has_failed(node);
        out.is_detached = decided_.node(node.config.id).state == node_state::detached;
        out.is_lost = node.is_down || out.is_detached;
        out.is_untrusted = node.untrusted_since.has_value();
        out.has_lasting_certificate = node.facts.has_lasting_certificate(wall_);
        out.cause = node.cause;
        out.rejection = node.look.rejection;
        if (!skips_check(node.config.id) && pause_until_next_check(node.config.id))
            out.health_rejection = node.check.rejection;
        if (out.is_writable()) out.write_failure = node.writes.failure();
        observed.servers.push_back(std::move(out));
    }
    return observed;
}

}  // namespace pgtorii::ha
