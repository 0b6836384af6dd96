#include "core/session/request/retry_buffer.hpp"

#include "core/session/request/standby_error.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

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
