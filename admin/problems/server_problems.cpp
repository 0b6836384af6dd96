#include "admin/problems/server_problems.hpp"

#include "admin/problems/wording.hpp"
#include "config/text/text.hpp"
#include "ha/failover/slot_plan.hpp"
#include "ha/record/replication.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstddef>

namespace pgtorii::admin::problems {

namespace {

using server_list = std::vector<const ha::server_evidence*>;

/// Whether the server has the read-only setting that a failover or switchover gives the old
/// primary.
bool is_fenced(const ha::server_evidence& server)
{
    return server.facts.fenced_timeline != 0;
}

/// Returns the legitimate primary, or null if neither the stored state nor the read-only fence of a
/// switchover identifies it.
const ha::server_evidence* real_primary_among(server_list writable,
                                              const ha::cluster_record& record)
{
    std::erase_if(writable, [&](const auto* each) {
        const auto& node = record.node(each->id());
        const bool is_replaced =
            record.has_history && each->id() != record.primary &&
            (each->facts.timeline < record.timeline || node.history == ha::node_history::diverged ||
             node.state == ha::node_state::former_primary);
        return is_replaced || is_fenced(*each);
    });
    return writable.size() == 1 ? writable.front() : nullptr;
}

problem extra_primary(const ha::server_evidence& extra, const ha::server_evidence& primary)
{
    const auto rejoin = fmt::format(
        "Stop PostgreSQL on node {}, and run pgtorii rejoin on its host {} to make it a standby.",
        extra.id(), extra.config.hostname);
    if (is_fenced(extra))
        return {.code = "former_primary",
                .level = severity::error,
                .node = extra.id(),
                .message = "former primary has not rejoined as a standby",
                .detail =
                    fmt::format("It is read-only since node {} has replaced it.", primary.id()),
                .hint = rejoin};
    return {.code = "split_brain",
            .level = severity::error,
            .node = extra.id(),
            .message =
                fmt::format("nodes {} and {} are running as primaries (split brain)",
                            std::min(extra.id(), primary.id()), std::max(extra.id(), primary.id())),
            .detail = fmt::format(
                "Node {} is the primary, and lacks what is written to node {} directly.",
                primary.id(), extra.id()),
            .hint = rejoin};
}

/// Whether PostgreSQL, a cluster manager or pgtorii advances this inactive replication slot on a
/// standby.
bool is_slot_maintained(const configuration& conf, int node, const ha::replication_slot& slot,
                        const ha::cluster_record& record)
{
    return slot.is_synced || conf.cluster.failover.has_manager ||
           std::ranges::any_of(record.slots, [&](const ha::created_slot& each) {
               return each.node == node && each.name == slot.name;
           });
}

}  // namespace

bool is_candidate(const ha::server_evidence& server)
{
    return server.is_standby() && server.config.failover_priority > 0;
}

std::vector<problem> find_extra_primaries(const ha::cluster_evidence& evidence,
                                          const ha::cluster_record& record)
{
    const auto* const recorded = evidence.find(record.primary);
    const bool is_recorded_writable = recorded && recorded->is_writable();
    server_list writable;
    for (const auto& each : evidence.servers) {
        if (each.is_writable() &&
            !(is_recorded_writable && ha::is_primary_alias(record, evidence, each)))
            writable.push_back(&each);
    }
    std::vector<problem> found;
    if (writable.size() < 2) return found;
    if (const auto* const primary = real_primary_among(writable, record)) {
        for (const auto* each : writable) {
            if (each != primary) found.push_back(extra_primary(*each, *primary));
        }
        return found;
    }
    std::vector<int> ids;
    std::vector<std::string> states;
    for (const auto* each : writable) {
        ids.push_back(each->id());
        states.push_back(fmt::format("Node {} is on timeline {}, with {}standbys.", each->id(),
                                     each->facts.timeline,
                                     each->facts.receivers.empty() ? "no " : ""));
    }
    found.push_back({.code = "split_brain",
                     .level = severity::error,
                     .message = fmt::format("nodes {} are running as primaries (split brain)",
                                            fmt::join(ids, " and ")),
                     .detail = fmt::format("{}", fmt::join(states, " ")),
                     .hint = "Choose the node whose data you keep. On each other one, stop "
                             "PostgreSQL and run pgtorii rejoin."});
    return found;
}

std::optional<problem> find_missing_privilege(const configuration& conf,
                                              const ha::server_evidence& server)
{
    const auto& user = server.config.login.user;
    const auto& failover = conf.cluster.failover;
    if (failover.is_managed && failover.auto_promote && server.facts.is_superuser == false)
        return problem{
            .code = "missing_privilege",
            .level = severity::error,
            .node = server.id(),
            .message = "auto_promote cannot promote a standby",
            .detail = fmt::format("sr_check_user {} is not a superuser", config::in_quotes(user)),
            .hint =
                fmt::format("Run ALTER ROLE {} SUPERUSER on the primary, or change sr_check_user.",
                            sql_name(user))};
    if (server.facts.sees_statistics != false || conf.cluster.nodes.size() < 2) return std::nullopt;
    // A server without WAL positions, such as Aurora's, has no such statistics either.
    if (server.facts.lsn == 0 && conf.values.backend_discovery == config::discovery_source::query)
        return std::nullopt;
    return problem{
        .code = "missing_privilege",
        .node = server.id(),
        .message = fmt::format(
            "sr_check_user {} lacks permission to see the state and replication lag of standbys",
            config::in_quotes(user)),
        .detail = "It is not a member of pg_monitor.",
        .hint = fmt::format("Run GRANT pg_monitor TO {} on the primary.", sql_name(user))};
}

std::optional<problem> find_broken_stream(const ha::server_evidence& standby,
                                          const ha::node_config* primary)
{
    const auto& facts = standby.facts;
    if (!standby.is_standby() || facts.is_receiver_unknown) return std::nullopt;
    if (!facts.seal.empty())
        return problem{
            .code = "standby_sealed",
            .level = severity::error,
            .node = standby.id(),
            .message = "standby is sealed by a failover, and receives no WAL",
            .detail = "pgtorii removes the seal from primary_conninfo when the failover ends, "
                      "unless the standby has diverged.",
            .hint = "See SHOW POOL_FAILOVERS, and run pgtorii rejoin on its host if it has."};
    if (facts.is_receiving) return std::nullopt;
    return problem{
        .code = "standby_not_streaming",
        .level = severity::error,
        .node = standby.id(),
        .message = "standby is not streaming from the primary, so its data is becoming stale",
        .detail = facts.receiver_pid == 0 ? "It has no replication connection."
                                          : "Its WAL receiver is connected, but does not stream.",
        .hint = fmt::format("After a restart of the primary, wait for it to reconnect. "
                            "Its primary_conninfo must point to {}, with a valid user and "
                            "password. Its primary_slot_name, which a base backup inherits, must "
                            "be empty or name a slot of its own there. See the standby's server "
                            "log for the cause.",
                            primary ? fmt::format("{}, port {}", primary->hostname, primary->port)
                                    : "the primary")};
}

std::string lower_settings(const ha::server_facts& standby, const ha::server_facts& primary,
                           int primary_id)
{
    // In the order of ha::server_facts::hot_standby_settings.
    constexpr std::array names{"max_connections", "max_worker_processes", "max_wal_senders",
                               "max_prepared_transactions", "max_locks_per_transaction"};
    std::vector<std::string> lower;
    for (std::size_t i = 0; i < names.size(); ++i) {
        const int own = standby.hot_standby_settings[i];
        const int needed = primary.hot_standby_settings[i];
        if (own < needed)
            lower.push_back(fmt::format("{} = {} is lower than {} on node {}", names[i], own,
                                        needed, primary_id));
    }
    return fmt::format("{}", fmt::join(lower, ", and "));
}

std::vector<problem> find_replay_problems(const ha::server_evidence& standby,
                                          const ha::server_evidence* primary,
                                          const ha::cluster_record& record)
{
    std::vector<problem> found;
    if (!standby.is_standby()) return found;
    if (record.node(standby.id()).history == ha::node_history::diverged)
        found.push_back({.code = "standby_diverged",
                         .node = standby.id(),
                         .message = "standby gets no sessions",
                         .detail = "its WAL has diverged from the primary's",
                         .hint = "Run pgtorii rejoin on its host, or pcp_recovery_node."});
    if (standby.facts.replay != ha::replay_activity::paused || standby.facts.has_apply_delay)
        return found;
    const auto lower = primary ? lower_settings(standby.facts, primary->facts, primary->id()) : "";
    found.push_back(
        {.code = "replay_paused",
         .node = standby.id(),
         .message = "replay is paused on this standby, so its data is becoming stale",
         .detail = lower.empty()
                       ? "pg_wal_replay_pause() was called, or its server log names another cause."
                       : lower + '.',
         .hint = lower.empty() ? "Run SELECT pg_wal_replay_resume() on this node."
                               : "Raise the setting on this node, and restart it. Resuming replay "
                                 "would shut it down."});
    return found;
}

std::vector<problem> find_slot_problems(const configuration& conf,
                                        const ha::server_evidence& server,
                                        const ha::cluster_record& record)
{
    std::vector<problem> found;
    if (!server.answers) return found;
    const bool is_standby = server.is_standby();
    for (const auto& slot : server.facts.slots) {
        const auto drop =
            fmt::format("Run SELECT pg_drop_replication_slot('{}') on this node", slot.name);
        if (slot.is_invalid) {
            found.push_back(
                {.code = "invalid_slot",
                 .node = server.id(),
                 .subject = slot.name,
                 .message = fmt::format("replication slot \"{}\" is invalid", slot.name),
                 .detail = "Its consumer cannot continue.",
                 .hint =
                     slot.is_synced && is_standby
                         ? "Check the slot on the primary, and sync_replication_slots on this node."
                         : drop + ", and create it again if it is needed."});
            continue;
        }
        if (slot.is_active || slot.restart_lsn == 0 ||
            (is_standby && is_slot_maintained(conf, server.id(), slot, record)))
            continue;
        const int owner = server.id() == record.primary ? ha::slot_owner(record, slot.name) : -1;
        const auto bytes = std::max(server.facts.lsn, slot.restart_lsn) - slot.restart_lsn;
        found.push_back(
            {.code = "inactive_slot",
             .node = server.id(),
             .subject = slot.name,
             .message = fmt::format("inactive replication slot \"{}\" retains WAL on this {}",
                                    slot.name, is_standby ? "standby" : "server"),
             .detail = fmt::format("No consumer is connected, and the slot is {:.1f} MB behind.",
                                   static_cast<double>(bytes) / (1024 * 1024)),
             .hint = owner >= 0 && owner != server.id()
                         ? fmt::format("Make node {} stream again. {} if it is gone for good.",
                                       owner, drop)
                         : drop + ", unless its consumer will return."});
        if (conf.cluster.failover.has_manager && slot.is_physical) {
            // Delay the report: the standbys' replication slots are inactive for a while after each
            // promotion.
            found.back().grace = std::chrono::minutes{1};
            found.back().hint = "Make its standby stream again. Drop the slot only if the cluster "
                                "manager does not maintain it.";
        }
    }
    return found;
}

std::optional<problem> find_read_only_primary(const ha::server_evidence& server)
{
    if (!server.is_writable() || !server.facts.is_read_only || server.facts.fenced_timeline != 0)
        return std::nullopt;
    return problem{.code = "primary_read_only",
                   .node = server.id(),
                   .message = "transactions on the primary are read-only by default",
                   .detail = "default_transaction_read_only is on in the session of sr_check_user.",
                   .hint =
                       "Turn it off in the server's configuration, or for that role or database. "
                       "Managed services turn it on when the disk is nearly full."};
}

std::optional<problem> find_zero_priorities(const ha::cluster_evidence& evidence)
{
    if (std::ranges::none_of(evidence.servers, &ha::server_evidence::is_standby) ||
        std::ranges::any_of(evidence.servers, is_candidate))
        return std::nullopt;
    return problem{.code = "no_failover_candidate",
                   .message = "no standby will be promoted automatically",
                   .detail = "all have priority 0",
                   .hint = "Set backend_failover_priorityN above 0 for a standby."};
}

std::optional<problem> find_paused_failover(const configuration& conf,
                                            const ha::cluster_record& record)
{
    if (!conf.cluster.failover.is_managed || !record.is_paused) return std::nullopt;
    return problem{.code = "failover_paused",
                   .message = "automatic failover is paused",
                   .detail = "An administrator has paused it.",
                   .hint =
                       "Run pgtorii resume or pcp_resume_failover when the maintenance is over."};
}

problem detached_node(int node)
{
    return {.code = "node_detached",
            .node = node,
            .message = "node gets no sessions",
            .detail = "an administrator has detached it",
            .hint = fmt::format(
                "Run pgtorii attach {0} or pcp_attach_node {0}, or start pgtorii with -D.", node)};
}

}  // namespace pgtorii::admin::problems
