#pragma once

#include "admin/rejoin/file_formats.hpp"
#include "admin/rejoin/timelines.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

/// Chooses the least action that makes a data directory a standby of the primary. No I/O.
namespace pgtorii::admin::rejoin {

struct primary_facts {
    std::uint64_t system_identifier = 0;
    timeline_history history{};
    std::uint64_t position = 0;
    wal_segments segments{};
    bool writes_full_pages = true;
    bool has_checkpoint = true;                        ///< On its current timeline.
    std::map<std::string, std::string> tablespaces{};  ///< Absolute locations, by OID.
    std::string version_directory{};                   ///< In each of those: "PG_15_202209061".
    std::map<std::string, std::uint64_t> limits{};     ///< See standby_limits.
    std::string read_error{};                          ///< For a file that pg_rewind would copy.

    /// Changes with each promotion.
    std::string identity() const;
};

/// Where primary_conninfo leads.
enum class upstream : std::uint8_t {
    none,     ///< Nowhere, or to a node that is down.
    primary,  ///< Its replication slot, if it uses one, exists.
    other,    ///< A standby, an unknown address, or only the archive.
};

/// After an interruption, these describe the directory as it was before.
struct local_facts {
    control_data control{};
    timeline_history history{};  ///< Of the newest WAL, which a standby may not have replayed yet.
    wal_segments segments{};     ///< Without the files that are kept for reuse.
    bool is_standby = false;     ///< standby.signal exists.
    bool has_archive = false;    ///< restore_command is set.
    upstream sender = upstream::none;
    bool has_wal_past_fork = false;    ///< Also if that can't be ruled out.
    bool differs_before_fork = false;  ///< A sample of the WAL contradicts the histories.
    bool has_own_wal = true;           ///< pg_wal reaches control_data::position.
    std::optional<journal> unfinished{};
    std::string boot_id{};
    bool rewind_has_failed = false;  ///< In this run.
};

struct permissions {
    bool allows_base_backup = false;
    bool discards_newer = false;
};

enum class action : std::uint8_t {
    nothing,
    follow,
    rewind,
    base_backup,
    finish,  ///< Put the server's own files back, and decide again.
    refuse,
};

struct plan {
    action what = action::refuse;
    std::string reason{};
    std::string hint{};
    /// The primary has replaced this server, or its data is incomplete. It must stay down unless
    /// the action succeeds.
    bool forbids_start = false;
    /// It may have WAL that the primary lacks. Connected to the primary, it would report that
    /// position, and so confirm synchronous commits that it never receives.
    bool is_past_fork = false;
    /// The history that it shares with the primary; empty if that is not known.
    std::vector<timeline> common{};

    std::uint64_t common_end() const { return common.empty() ? 0 : common.back().end; }
    bool copies() const { return what == action::rewind || what == action::base_backup; }
};

plan decide(const local_facts& local, const primary_facts& primary, permissions allowed);

}  // namespace pgtorii::admin::rejoin
