#include "core/session/request/standby_error.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::core {

namespace {

struct error_source {
    std::string_view sqlstate;
    std::string_view routine_prefix;
};

/// Errors by which a standby refuses a statement. Source: PostgreSQL, the errors that depend on
/// RecoveryInProgress().
constexpr auto recovery_refusals = std::to_array<error_source>({
    {"25006", ""},
    // Unlogged tables
    {"0A000", "get_relation_info"},
    {"0A000", "BeginCopy"},
    {"0A000", "currtid_"},
    // READ WRITE and SERIALIZABLE
    {"0A000", "call_bool_check_hook"},
    {"0A000", "call_enum_check_hook"},
    {"0A000", "GetSerializableTransactionSnapshot"},
    // Locks, and functions for WAL and maintenance
    {"0A000", "CheckLogicalDecodingRequirements"},
    {"55000", "LockAcquireExtended"},
    {"55000", "pg_current_wal_"},
    {"55000", "pg_walfile_name"},
    {"55000", "pg_switch_wal"},
    {"55000", "pg_create_restore_point"},
    {"55000", "pg_log_standby_snapshot"},
    {"55000", "brin_"},
    {"55000", "gin_clean_pending_list"},
    {"55000", "heap_force_common"},
    {"55000", "relation_statistics_update"},
    {"55000", "attribute_statistics_update"},
    {"55000", "pg_clear_attribute_stats"},
    // Writes that no earlier check has stopped
    {"XX000", "GetNewTransactionId"},
    {"XX000", "GetNewMultiXactId"},
    {"XX000", "GetNewObjectId"},
    {"XX000", "XLogBeginInsert"},
    {"XX000", "XLogInsertRecord"},
});

}  // namespace

standby_error classify_standby_error(std::string_view sqlstate, std::string_view routine)
{
    // On a standby, only WAL replay takes table locks that can block a read, so a deadlock (40P01)
    // is a recovery conflict too.
    if (sqlstate == "40001" || sqlstate == "40P01" || sqlstate == "57P04")
        return standby_error::conflict;
    const bool is_refusal = std::ranges::any_of(recovery_refusals, [&](const error_source& each) {
        return each.sqlstate == sqlstate && routine.starts_with(each.routine_prefix);
    });
    return is_refusal ? standby_error::refusal : standby_error::none;
}

}  // namespace pgtorii::core
