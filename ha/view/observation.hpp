#pragma once

#include "core/base/clock.hpp"
#include "core/base/result.hpp"
#include "core/runtime/tls/certificate_validity.hpp"
#include "ha/view/cluster_view.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// A standby as its sender shows it in pg_stat_replication.
struct replication_row {
    std::string application_name;
    std::string state;
    std::string sync_state;
    std::chrono::microseconds replay_lag{};  ///< Zero: none, or not told.
    std::uint64_t flush_lsn = 0;             ///< Zero: not told.
};

/// A permanent replication slot.
struct replication_slot {
    std::string name;
    bool is_physical = false;
    bool is_active = false;
    bool is_invalid = false;
    bool is_synced = false;         ///< By sync_replication_slots.
    std::uint64_t restart_lsn = 0;  ///< Zero: it retains no WAL.
};

/// What the startup process of a standby is doing.
enum class replay_activity : std::uint8_t {
    unknown,  ///< The user may not see it, or the wait event is ambiguous.
    waits_for_wal,
    busy,    ///< It replays WAL, or a query holds it up.
    paused,  ///< By pg_wal_replay_pause() or recovery_min_apply_delay; a promotion ends both.
};

/// What a server says of itself. Zero: it does not tell (too old, or the user may not see it).
struct server_facts {
    bool in_recovery = false;
    std::uint64_t system_identifier = 0;
    std::uint32_t timeline = 0;
    std::string start_time;                  ///< Tells servers apart.
    std::uint64_t lsn = 0;                   ///< Written on a primary, replayed on a standby.
    std::vector<replication_row> receivers;  ///< Who streams from it.
    std::uint64_t received_lsn = 0;  ///< The end of the WAL that a standby has; replayed or not.
    bool is_receiving = false;       ///< It is a standby that streams from a server.
    int connection_count_max = 0;    ///< max_connections less those that it keeps for superusers.
    bool is_read_only = false;       ///< Its default_transaction_read_only.
    /// Its default_transaction_isolation is above READ COMMITTED.
    bool has_strict_isolation = false;
    /// synchronous_standby_names. Nullopt: the server did not report it.
    std::optional<std::string> synchronous_names = std::string{};
    /// `timeline` comes from the control file, which lags behind until the next restartpoint.
    bool is_timeline_minimum = false;
    /// The standby has not asked for WAL since its start, so pg_wal may hold more than it reports.
    bool may_have_more_wal = false;
    replay_activity replay = replay_activity::unknown;
    int receiver_pid = 0;
    std::string sender_host;
    int sender_port = 0;
    std::string standby_name;        ///< The application_name of its WAL receiver.
    std::uint64_t fork_lsn = 0;      ///< Where it was promoted, if it has not been restarted since.
    std::uint64_t recovery_end = 0;  ///< Of any recovery in this run: the fork is not later.
    bool has_apply_delay = false;
    bool commits_locally = false;  ///< synchronous_commit is local or off by default.
    std::string last_commit;       ///< The time stamp of the last transaction that it replayed.
    /// max_connections and the four other settings that must not be lower on a standby.
    std::array<int, 5> hot_standby_settings{};
    bool may_alter_system = false;
    /// A pgtorii made it read-only while it was the primary of this timeline.
    std::uint32_t fenced_timeline = 0;
    int failover_slot_count = 0;     ///< Logical slots that survive a promotion (17 and later).
    std::uint64_t inserted_lsn = 0;  ///< The end of a primary's WAL, including its buffers.
    std::uint64_t flushed_lsn = 0;
    bool waits_for_wal_write = false;  ///< Some process does. Only pg_monitor sees all of them.
    std::string seal;  ///< seal_of() its primary_conninfo. Only a superuser sees it.
    std::vector<replication_slot> slots{};
    bool is_receiver_unknown = false;  ///< The query for `is_receiving` has failed, as on Aurora.
    std::optional<bool> is_superuser{};
    std::optional<bool> sees_statistics{};  ///< The user has the privileges of pg_read_all_stats.
    std::string reload_time{};              ///< Changes when it reloads its configuration.
    std::optional<runtime::certificate_validity> certificate{};  ///< If it was verified.

    /// Returns false if its certificate ends so soon that a failover to it would be in vain.
    bool has_lasting_certificate(std::chrono::system_clock::time_point now) const
    {
        return !certificate || certificate->left(now) >= std::chrono::days{1};
    }
};

/// How a look at a server ended.
enum class verdict : std::uint8_t {
    answered,  ///< It let us in and told whether it is in recovery.
    refused,   ///< It said no: PostgreSQL is there, whether it serves or not.
    absent,    ///< No timely answer in PostgreSQL's protocol, or the server is broken.
};

/// Why a running server did not accept a login.
struct login_rejection {
    error_code failure{};
    std::string sqlstate{};
    std::string message{};  ///< From the server; empty if pgtorii has given up the login.
};

/// One look at one server.
struct observation {
    int node = 0;
    ha::verdict verdict = ha::verdict::absent;
    server_facts facts;                     ///< When answered.
    error_code failure;                     ///< When not.
    std::string sqlstate;                   ///< When refused.
    std::string message;                    ///< When refused: the server's own words.
    std::vector<socket_address> addresses;  ///< What the name resolves to now; empty: unknown.
    clock::time_point begun{};              ///< When the look began.
    bool was_reported = false;              ///< Made because a session saw trouble with the server.
    bool saw_shutdown = false;              ///< Made because a session received 57P01 or 57P02.
    bool may_be_early = false;  ///< It counts as a retry only if the retry delay has passed.
    unsigned unsupported = 0;   ///< Queries of the probe that this server can't answer, as bits.
    bool has_write_failed = false;  ///< When absent: the login succeeded, the test write did not.
};

}  // namespace pgtorii::ha
