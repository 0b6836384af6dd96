#include "core/session/request/retry_buffer.hpp"

#include "core/session/request/standby_error.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

namespace {

/// Larger buffers are freed instead of being reused for the next request.
constexpr std::size_t reused_buffer_bytes_max = 1024;

}  // namespace

void retry_buffer::clear(std::string& copy)
{
    copy.clear();
    if (copy.capacity() > reused_buffer_bytes_max) copy.shrink_to_fit();
}

void retry_buffer::forget()
{
    stage_ = stage::none;
    was_rejected_as_write_ = false;
    clear(messages_);
    clear(held_);
}

void retry_buffer::save_request(std::span<const std::byte> messages, bool is_on_primary)
{
    always_assert(held_.empty());
    messages_.assign(reinterpret_cast<const char*>(messages.data()), messages.size());
    stage_ = is_on_primary ? stage::on_primary : stage::on_standby;
    was_rejected_as_write_ = false;
}

bool retry_buffer::try_hold(std::span<const std::byte> reply)
{
    if (stage_ == stage::none || stage_ == stage::retrying) return false;
    if (stage_ != stage::due)
        held_.append(reinterpret_cast<const char*>(reply.data()), reply.size());
    return true;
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
    clear(held_);
    return std::as_bytes(std::span{messages_});
}

}  // namespace pgtorii::core
