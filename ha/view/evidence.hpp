#pragma once

#include "core/base/clock.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/observation.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// A point in time, on both the steady clock and the wall clock.
struct moment {
    clock::time_point now;
    std::chrono::system_clock::time_point wall;
};

/// Facts that are derived from successive probes of one server. The time of a probe is its start,
/// and a zero time means never.
struct server_progress {
    /// The start and the end of the last probe that the server answered.
    clock::time_point answered_at{};
    clock::time_point answer_ended{};
    clock::time_point standby_at{};      ///< The last probe that found it in recovery.
    clock::time_point writable_since{};  ///< The end of the first probe that found it writable.
    clock::time_point failing_since{};   ///< The first probe of the current outage.
    clock::time_point returned_at{};     ///< The end of the first probe after an outage.
    clock::time_point replayed_at{};     ///< The last probe that found a new replay position.
    bool has_received = false;           ///< It received WAL between its last two answers.
    bool keeps_up = false;           ///< It has replayed all that it had at the previous answer.
    bool has_same_receiver = false;  ///< The same WAL receiver process ran at both answers.
    bool streamed_to_end = false;    ///< It was streaming when the primary last answered.
    /// Replay had run out of WAL at an earlier answer, and its position has not moved since.
    bool is_out_of_wal = false;
    /// The last time at which any probe, or its open connection, showed that the server runs.
    clock::time_point alive_at{};
};

/// The probe results of one server. The decisions that follow from them are in cluster_record.
struct server_evidence {
    node_config config;
    server_facts facts{};  ///< From the last answer.
    server_progress progress{};
    clock::time_point probed_at{};  ///< The last probe, answered or not.
    bool has_facts = false;
    bool answers = false;        ///< The last probe was answered.
    bool is_absent = false;      ///< The last probe found no working PostgreSQL.
    bool is_refusing = false;    ///< The last probe was refused.
    bool is_unverified = false;  ///< It may serve clients, but does not answer probes.
    bool is_closed = false;      ///< It is starting up or shutting down.
    /// It has been starting up or shutting down for longer than a restart or the health check's
    /// retries take.
    bool is_restart_overdue = false;
    /// Its health check has failed, retries included; set even with DISALLOW_TO_FAILOVER.
    bool has_failed = false;
    bool is_lost = false;  ///< It is down or detached.
    bool is_detached = false;
    bool is_untrusted = false;  ///< TLS verification has failed at the last probe.
    bool has_lasting_certificate = true;
    std::string cause{};          ///< Why the last failed probe failed.
    std::string write_failure{};  ///< Why it answers but cannot commit; empty if it can.
    std::optional<login_rejection> rejection{};         ///< From the last replication check.
    std::optional<login_rejection> health_rejection{};  ///< From the last health check.

    int id() const { return config.id; }
    bool was_probed() const { return probed_at != clock::time_point{}; }
    bool is_standby() const { return answers && facts.in_recovery; }
    bool is_writable() const { return answers && !facts.in_recovery; }
};

/// The cluster state according to Patroni's REST API.
struct manager_report {
    bool has_leader = false;
    int leader = -1;                      ///< Node id; -1 also if the leader is no backend.
    std::vector<int> no_load_balance{};   ///< Nodes with the tag noloadbalance.
    std::uint64_t system_identifier = 0;  ///< Zero: not asked for, or not reported.
    friend bool operator==(const manager_report&, const manager_report&) = default;
};

/// The probe results of all servers.
struct cluster_evidence {
    std::vector<server_evidence> servers;  ///< Index is the node id.
    int primary = -1;                      ///< The server that this process sends writes to.
    clock::time_point started{};           ///< When this process started.
    /// Every server was probed since the start, or the wait for that is over.
    bool is_complete = true;
    bool had_primary = true;  ///< This process has sent writes to some server.
    /// Nullopt if Patroni is not used or does not respond.
    std::optional<manager_report> manager{};

    /// Returns null if no such server is configured.
    const server_evidence* find(int node) const
    {
        const auto id = static_cast<std::size_t>(node);
        return id < servers.size() && servers[id].config.is_configured ? &servers[id] : nullptr;
    }
    /// Returns the backend that Patroni reports as its leader, or null.
    const server_evidence* managers_leader() const
    {
        return manager ? find(manager->leader) : nullptr;
    }
};

}  // namespace pgtorii::ha
