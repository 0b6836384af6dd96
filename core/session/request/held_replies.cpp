#include "core/session/request/held_replies.hpp"

#include "protocol/message.hpp"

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

/// Ends the hold of a request that has no replies yet, or will get no more.
void retry_buffer::give_up()
{
    // The results that a commit mark holds precede the error for a lost connection.
    if (held_.is_held_for(held_replies::retry) && !held_.is_held_for(held_replies::commit_mark))
        held_.discard();
    held_.end_hold(held_replies::retry);
    stage_ = stage::none;
}

void retry_buffer::forget()
{
    give_up();
    was_rejected_as_write_ = false;
    messages_.clear();
    constexpr std::size_t reused_bytes_max = 1024;
    if (messages_.capacity() > reused_bytes_max) messages_.shrink_to_fit();
}

void retry_buffer::save_request(std::span<const std::byte> messages, bool is_on_primary)
{
    always_assert(held_.size() == 0);
    held_.hold_for(held_replies::retry);
    messages_.assign(reinterpret_cast<const char*>(messages.data()), messages.size());
    stage_ = is_on_primary ? stage::on_primary : stage::on_standby;
    was_rejected_as_write_ = false;
}

bool retry_buffer::schedule_for_error(std::string_view sqlstate, std::string_view routine)
{
    if (stage_ != stage::on_standby) return false;
    const auto kind = classify_standby_error(sqlstate, routine);
    if (kind == standby_error::none) return false;
    was_rejected_as_write_ = kind == standby_error::refusal;
    stage_ = stage::due;
    return true;
}

std::string_view retry_buffer::query_text() const
{
    if (!messages_.starts_with('Q')) return {};
    const auto body = messages().substr(protocol::frame_header::size);
    return body.substr(0, body.find('\0'));
}

std::span<const std::byte> retry_buffer::begin_retry()
{
    always_assert(stage_ == stage::due);
    stage_ = stage::retrying;
    held_.clear();
    return std::as_bytes(std::span{messages_});
}

}  // namespace pgtorii::core
