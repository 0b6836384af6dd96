#include "ha/record/replication.hpp"

#include "ha/record/standby_names.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

constexpr std::uint64_t wal_page_bytes = 8192;
/// Without pg_monitor, a promotion waits at most this long for replay that makes no progress.
constexpr std::chrono::seconds replay_stall_timeout{1};

bool is_replay_stalled(const server_evidence& standby)
{
    return standby.facts.replay == replay_activity::unknown &&
           standby.progress.answered_at >= standby.progress.replayed_at + replay_stall_timeout;
}

/// Returns the writable server at the head of the standby's cascade; null if it is not known.
const server_evidence* origin_of(const cluster_record& record, const cluster_evidence& observed,
                                 const server_evidence& standby)
{
    const auto* at = &standby;
    for (std::size_t hops = 0; at && hops < observed.servers.size(); ++hops) {
        if (at->is_writable()) return at;
        at = sender_of(record, observed, *at);
    }
    return nullptr;
}

/// Whether a writable server other than `origin` may be the one that sends the standby its WAL.
bool has_other_source(const cluster_record& record, const cluster_evidence& observed,
                      const server_evidence& standby, int origin)
{
    return std::ranges::any_of(observed.servers, [&](const server_evidence& each) {
        return each.id() != origin && each.is_writable() && !each.facts.receivers.empty() &&
               !is_primary_alias(record, observed, each) &&
               (standby.facts.is_timeline_minimum || each.facts.timeline == standby.facts.timeline);
    });
}

bool is_sender_address(const server_evidence& server, const server_facts& standby)
{
    return server.config.is_configured && server.config.hostname == standby.sender_host &&
           server.config.port == standby.sender_port;
}

bool has_receiver(const server_evidence& server, const std::string& name)
{
    return std::ranges::any_of(server.facts.receivers, [&](const replication_row& row) {
        return normalized_name(row.application_name) == name;
    });
}

}  // namespace

std::string standby_name_of(const cluster_record& record, const server_evidence& server)
{
    if (!server.facts.standby_name.empty()) return normalized_name(server.facts.standby_name);
    const auto& recorded = record.node(server.id()).name;
    return recorded.empty() ? normalized_name(server.config.application_name) : recorded;
}

bool is_foreign(const cluster_record& record, const server_facts& facts)
{
    return record.system_identifier != 0 && facts.system_identifier != 0 &&
           facts.system_identifier != record.system_identifier;
}

bool is_primary_alias(const cluster_record& record, const cluster_evidence& observed,
                      const server_evidence& server)
{
    const auto* const primary = observed.find(record.primary);
    return server.config.is_discovered && primary && primary->id() != server.id() &&
           !server.facts.start_time.empty() && server.facts.start_time == primary->facts.start_time;
}

const server_evidence* sender_of(const cluster_record& record, const cluster_evidence& observed,
                                 const server_evidence& standby)
{
    if (!standby.is_standby() || !standby.facts.is_receiving) return nullptr;
    for (const auto& each : observed.servers) {
        if (is_sender_address(each, standby.facts))
            return is_primary_alias(record, observed, each) ? observed.find(record.primary) : &each;
    }
    // Replication may use other addresses than pgtorii does, so look for the standby's name in each
    // server's pg_stat_replication.
    const auto name = standby_name_of(record, standby);
    const server_evidence* found = nullptr;
    for (const auto& each : observed.servers) {
        if (!each.answers || each.id() == standby.id() || !has_receiver(each, name) ||
            is_primary_alias(record, observed, each))
            continue;
        if (found) return nullptr;
        found = &each;
    }
    return found;
}

bool streams_from(const cluster_record& record, const cluster_evidence& observed,
                  const server_evidence& standby, const server_evidence& origin)
{
    const auto& facts = standby.facts;
    if (!standby.is_standby() || !facts.is_receiving || !origin.is_writable()) return false;
    if (facts.system_identifier != origin.facts.system_identifier) return false;
    const auto* const head = origin_of(record, observed, standby);
    if (head && head->id() != origin.id()) return false;
    const auto* const sender = head ? nullptr : sender_of(record, observed, standby);
    if (sender && record.node(sender->id()).history == node_history::diverged) return false;
    const bool is_caught_up =
        facts.received_lsn == origin.facts.lsn && !origin.facts.receivers.empty();
    if (!head && !is_caught_up && has_other_source(record, observed, standby, origin.id()))
        return false;
    if (!facts.is_timeline_minimum) return facts.timeline == origin.facts.timeline;
    if (origin.facts.receivers.empty() || facts.timeline > origin.facts.timeline) return false;
    if (facts.timeline == origin.facts.timeline) return true;
    // Require progress: a standby that is past the fork on an older timeline stays connected, but
    // receives nothing.
    const auto fork = origin.id() == record.primary ? record.fork_lsn : origin.facts.fork_lsn;
    const bool advances = standby.progress.has_same_receiver && standby.progress.has_received;
    return facts.received_lsn > fork && (is_caught_up || advances);
}

bool catches_up_from_archive(const server_evidence& standby, const server_evidence& primary)
{
    return !standby.facts.is_receiving && standby.progress.has_received &&
           standby.facts.replay != replay_activity::busy && standby.facts.lsn >= primary.facts.lsn;
}

bool has_standbys(const cluster_record& record, const cluster_evidence& observed,
                  const server_evidence& origin)
{
    return std::ranges::any_of(observed.servers, [&](const server_evidence& each) {
        return streams_from(record, observed, each, origin);
    });
}

node_history history_of(const cluster_record& record, const cluster_evidence& observed,
                        const server_evidence& standby)
{
    using enum node_history;
    const auto& facts = standby.facts;
    const auto before = record.node(standby.id()).history;
    if (is_foreign(record, facts)) return unknown;
    if (record.timeline == 0) return current;  // the servers have no WAL functions
    if (facts.timeline == 0) return before;
    if (facts.timeline > record.timeline) return diverged;
    const auto* const primary = observed.find(record.primary);
    if (primary && primary->facts.timeline == record.timeline &&
        streams_from(record, observed, standby, *primary)) {
        // A server with other WAL under the same timeline number streams, but can't replay.
        const bool replays = standby.progress.replayed_at == standby.progress.answered_at ||
                             facts.lsn == primary->facts.lsn;
        const bool is_suspect = before == diverged || before == unwatched;
        return !is_suspect || (standby.progress.has_same_receiver && replays) ? current : before;
    }
    if (!facts.is_timeline_minimum && facts.timeline < record.timeline) return unknown;
    if (const auto* const head = origin_of(record, observed, standby); head && head != primary)
        return head->facts.timeline < record.timeline ? unknown : diverged;
    if (facts.is_receiving && has_other_source(record, observed, standby, record.primary) &&
        !sender_of(record, observed, standby))
        return diverged;
    const bool is_timeline_unique =
        std::ranges::count(record.nodes, diverged, &node_record::history) == 0;
    const bool is_restoring_archive =
        primary && primary->is_writable() && catches_up_from_archive(standby, *primary);
    const bool is_timeline_conclusive =
        is_timeline_unique && (before != unwatched || is_restoring_archive);
    return facts.timeline == record.timeline && is_timeline_conclusive ? current : before;
}

bool may_have_followed_rival(const cluster_record& record, const cluster_evidence& observed,
                             const server_evidence& standby)
{
    const auto& facts = standby.facts;
    if (standby.answers && (facts.is_receiving || !facts.in_recovery)) return false;
    return std::ranges::any_of(observed.servers, [&](const server_evidence& each) {
        const bool is_rival = each.facts.timeline > record.timeline ||
                              record.node(each.id()).history == node_history::diverged;
        if (!is_rival || !each.answers || each.id() == record.primary ||
            is_foreign(record, each.facts))
            return false;
        const bool was_moved = std::ranges::any_of(record.moved, [&](const moved_standby& move) {
            return move.node == standby.id() && move.candidate == each.id();
        });
        return was_moved || is_sender_address(each, facts) ||
               (!standby.answers && has_receiver(each, standby_name_of(record, standby)));
    });
}

bool is_current_standby(const cluster_record& record, const server_evidence& server)
{
    return server.is_standby() && server.id() != record.primary &&
           record.node(server.id()).history == node_history::current;
}

std::uint64_t known_end_of_wal(const cluster_record& record, const cluster_evidence& observed)
{
    auto end = record.lsn;
    for (const auto& each : observed.servers) {
        const auto& facts = each.facts;
        if (!each.has_facts || is_foreign(record, facts)) continue;
        if (each.id() == record.primary) {
            if (!facts.in_recovery && facts.timeline == record.timeline)
                end = std::max(end, facts.lsn);
        } else if (facts.in_recovery && record.node(each.id()).history == node_history::current) {
            end = std::max(end, facts.received_lsn);
        }
    }
    return end;
}

bool is_position_known(const server_evidence& standby)
{
    if (standby.facts.received_lsn == 0) return false;
    // Replay must have reported that it ran out of WAL. An unchanged LSN proves nothing: a query,
    // restore_command or a slow disk may be delaying replay.
    return !standby.facts.may_have_more_wal || standby.progress.is_out_of_wal;
}

bool has_replayed_all(const server_evidence& standby)
{
    const auto& facts = standby.facts;
    if (facts.lsn >= facts.received_lsn || facts.replay == replay_activity::waits_for_wal)
        return true;
    if (facts.is_receiving && standby.progress.keeps_up) return true;
    // WAL that ends within a record ends at a page boundary, and is never replayed to its end.
    return facts.received_lsn % wal_page_bytes == 0 && is_replay_stalled(standby);
}

}  // namespace pgtorii::ha
