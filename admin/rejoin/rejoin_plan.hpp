#pragma once

#include "admin/rejoin/file_formats.hpp"
#include "admin/rejoin/timelines.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

/// Chooses the least invasive action that makes a data directory a standby of the primary. No I/O.
namespace pgtorii::admin::rejoin {

struct primary_facts {
    std::uint64_t system_identifier = 0;
    timeline_history history{};
    std::uint64_t position = 0;         ///< The WAL flush LSN.
    std::uint64_t insert_position = 0;  ///< The WAL insert LSN.
    wal_segments segments{};
    bool writes_full_pages = true;
    bool has_checkpoint_on_timeline = true;  ///< The latest checkpoint is on the current timeline.
    std::map<std::string, std::string> tablespaces{};  ///< Absolute locations, by OID.
    std::string version_directory{};  ///< The subdirectory in each tablespace: "PG_15_202209061".
    /// The primary's max_connections and the other settings that a standby must at least match.
    std::map<std::string, std::uint64_t> limits{};
    std::map<std::string, std::string> recorded_parameters{};  ///< By `pgtorii set-parameter`.
    int major = 0;
    std::uint64_t segment_bytes = 0;
    std::string read_error{};  ///< Set if a file that pg_rewind would copy is unreadable.

    /// Returns the current timeline and its starting LSN, which change with each promotion.
    std::string identity() const;
};

/// The server that primary_conninfo points to.
enum class upstream : std::uint8_t {
    none,     ///< No server, or a node that is down.
    primary,  ///< The primary, which has the standby's replication slot if one is used.
    other,    ///< A standby, an unknown address, or only the archive.
};

/// The state of the local data directory. After an interrupted run, it is the state before that
/// run.
struct local_facts {
    control_data control{};
    timeline_history history{};  ///< The history of the newest WAL, which may not be replayed yet.
    wal_segments segments{};     ///< Excludes recycled segments.
    bool is_standby = false;     ///< standby.signal exists.
    bool has_archive = false;    ///< restore_command is set.
    upstream sender = upstream::none;
    bool has_wal_past_fork = false;  ///< WAL exists, or may exist, after the point of divergence.
    /// A WAL page differs from the primary's, although the timeline histories agree there.
    bool differs_before_fork = false;
    bool has_required_wal = true;  ///< pg_wal has all WAL that the data files depend on.
    std::optional<journal> interrupted_run{};  ///< The progress of an interrupted rejoin.
    std::string boot_id{};
    bool rewind_has_failed = false;  ///< pg_rewind has failed in this run.
};

struct permissions {
    bool allows_base_backup = false;
    bool discards_newer = false;  ///< --discard-newer: proceed even if the local data may be newer.
};

enum class action : std::uint8_t {
    nothing,
    follow,
    rewind,
    base_backup,
    finish,  ///< Restore the files that an interrupted rejoin moved away, and decide again.
    refuse,
};

struct plan {
    action what = action::refuse;
    std::string reason{};
    std::string hint{};
    /// The primary has replaced this server, or its data is incomplete. It must stay down unless
    /// the action succeeds.
    bool forbids_start = false;
    /// The server may have WAL that the primary lacks. Connected to the primary, it would report
    /// that LSN, and so confirm synchronous commits that it never receives.
    bool is_past_fork = false;
    /// The timeline history that the server shares with the primary; empty if unknown.
    std::vector<timeline> common{};

    std::uint64_t common_end() const { return common.empty() ? 0 : common.back().end; }
    bool copies_data() const { return what == action::rewind || what == action::base_backup; }
};

plan decide(const local_facts& local, const primary_facts& primary, permissions permitted);

}  // namespace pgtorii::admin::rejoin
