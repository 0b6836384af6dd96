#include "core/notify/channel_transfer.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::core {

std::string channel_transfer::marker_statements() const
{
    return fmt::format("LISTEN {0};NOTIFY {0}, '{1}'", marker_channel(), marker_);
}

void channel_transfer::add(std::string_view body)
{
    auto received = notification::read(body);
    if (received && received->channel == marker_channel()) {
        has_marker_ |= received->payload == marker_;
        return;
    }
    if (received) bytes_ += received->size();
    has_gap_ |= !received || bytes_ > subscription::queue_bytes_max;
    if (has_gap_) return;
    (has_marker_ ? after_ : before_)
        .push_back(std::make_shared<const notification>(std::move(*received)));
}

}  // namespace pgtorii::core
