#pragma once

#include "core/notify/subscription.hpp"

namespace pgtorii::core {

/// Collects the notifications of a session's own server connection while its channels move to or
/// from the shared listening connection. Splits them at the marker, a notification that both
/// connections receive.
class channel_transfer {
public:
    explicit channel_transfer(std::string marker) : marker_(std::move(marker)) {}

    /// Returns the statements that listen on the marker's channel and send the marker.
    std::string marker_statements() const;
    /// Takes the body of a NotificationResponse.
    void add(std::string_view body);

    bool has_marker() const { return has_marker_; }
    /// Returns true if a notification was malformed, or beyond subscription::queue_bytes_max.
    bool has_gap() const { return has_gap_; }
    const std::vector<notification_ptr>& before_marker() const { return before_; }
    const std::vector<notification_ptr>& after_marker() const { return after_; }

private:
    std::string marker_;
    std::vector<notification_ptr> before_;
    std::vector<notification_ptr> after_;
    std::size_t bytes_ = 0;
    bool has_marker_ = false;
    bool has_gap_ = false;
};

}  // namespace pgtorii::core
