#include "core/session/request/repair.hpp"

#include "core/session/request/standby_error.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

namespace {

/// Larger buffers are freed instead of being reused for the next request.
constexpr std::size_t kept_copy_bytes_max = 1024;

}  // namespace

void repair::clear(std::string& copy)
{
    copy.clear();
    if (copy.capacity() > kept_copy_bytes_max) copy.shrink_to_fit();
}

void repair::forget()
{
    stage_ = stage::none;
    was_rejected_as_write_ = false;
    clear(messages_);
    clear(held_);
}

void repair::save_request(std::span<const std::byte> messages, bool is_on_primary)
{
    always_assert(held_.empty());
    messages_.assign(reinterpret_cast<const char*>(messages.data()), messages.size());
    stage_ = is_on_primary ? stage::repeatable : stage::possible;
    was_rejected_as_write_ = false;
}

bool repair::try_hold(std::span<const std::byte> reply)
{
    if (stage_ == stage::none || stage_ == stage::again) return false;
    if (stage_ != stage::due)
        held_.append(reinterpret_cast<const char*>(reply.data()), reply.size());
    return true;
}

bool repair::schedule_for_error(std::string_view sqlstate, std::string_view routine)
{
    if (stage_ != stage::possible) return false;
    const auto kind = classify_standby_error(sqlstate, routine);
    if (kind == standby_error::none) return false;
    was_rejected_as_write_ = kind == standby_error::refusal;
    stage_ = stage::due;
    return true;
}

std::string_view repair::query_text() const
{
    if (!messages_.starts_with('Q')) return {};
    const auto body = messages().substr(protocol::frame_header::size);
    return body.substr(0, body.find('\0'));
}

std::span<const std::byte> repair::begin_retry()
{
    always_assert(stage_ == stage::due);
    stage_ = stage::again;
    clear(held_);
    return std::as_bytes(std::span{messages_});
}

}  // namespace pgtorii::core
