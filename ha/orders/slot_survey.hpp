#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A row of pg_replication_slots.
struct slot_row {
    std::string name{};
    std::uint64_t restart_lsn = 0;  ///< Zero: it retains no WAL.
    bool is_logical = false;
    bool is_active = false;
    bool is_temporary = false;
    bool is_invalid = false;
    bool has_xmin = false;  ///< xmin or catalog_xmin is set.
    bool is_failover = false;
    bool is_synced = false;

    bool is_usable_failover_slot() const { return is_failover && !is_temporary && !is_invalid; }
};

/// The state of synchronized_standby_slots on a server.
struct standby_slots_setting {
    std::string value{};
    /// pgtorii.standby_slots, which saves the administrator's value while pgtorii overrides it.
    std::string note{};
    /// The value outside postgresql.auto.conf; read only if `note` is set.
    std::string file_value{};
    bool is_from_auto = false;  ///< `value` comes from postgresql.auto.conf.
};

/// The replication slots of one server, and the settings that concern them.
struct slot_survey {
    bool in_recovery = false;
    std::uint64_t lsn = 0;  ///< Written on a primary, replayed on a standby.
    /// The redo LSN of the last checkpoint or restartpoint, where a new slot begins.
    std::uint64_t redo_lsn = 0;
    std::string primary_slot_name{};
    int slot_count_max = 0;
    std::uint64_t max_wal_bytes = 0;  ///< max_wal_size
    bool limits_slots = false;        ///< max_slot_wal_keep_size is set.
    standby_slots_setting standby_slots{};
    std::vector<slot_row> slots{};

    /// Returns null if there is no such slot.
    const slot_row* find(std::string_view name) const;
};

/// An SQL condition for an invalidated slot in pg_replication_slots, which has the alias s. It
/// works in all versions.
inline constexpr std::string_view invalid_slot_condition =
    "(to_jsonb(s) @> '{\"wal_status\": \"lost\"}' OR"
    " to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL)";

/// Returns a query for all slots of a server, as one text. It needs no privileges.
std::string slot_rows_query();
std::vector<slot_row> slot_rows_from(std::string_view text);

/// Returns a query whose single value describes a slot_survey. It requires a superuser.
std::string slot_survey_query();
/// Returns nullopt if the text is not an answer to that query.
std::optional<slot_survey> slot_survey_from(std::string_view text);

/// Returns the primary's logical failover slots that a promotion of the standby would lose.
std::vector<std::string> unsynchronized_slots(const std::vector<slot_row>& primary,
                                              const std::vector<slot_row>& standby);

}  // namespace pgtorii::ha
