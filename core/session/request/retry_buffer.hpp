#pragma once

#include "core/base/always_assert.hpp"
#include "core/session/request/held_replies.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Keeps a request that can be retried on another server: a read that a standby rejects or loses,
/// or a request without effects whose connection to the primary is lost. No I/O.
///
/// Invariant: the client has received no reply to a request that can be retried. Replies are held
/// until the server is certain to serve the request.
class retry_buffer {
public:
    explicit retry_buffer(held_replies& held) : held_(held) {}

    /// Resets the state at the end of a request.
    void forget();
    /// Saves the messages of a request, which makes it retryable.
    void save_request(std::span<const std::byte> messages, bool is_on_primary);
    bool can_retry() const { return stage_ == stage::on_standby || stage_ == stage::on_primary; }
    /// Ends the hold on the replies, which the caller must flush.
    void forbid_retry()
    {
        always_assert(can_retry());
        stage_ = stage::none;
        held_.end_hold(held_replies::retry);
    }
    /// Forbids the retry of a request on the primary that may have had effects.
    void forbid_retry_on_primary()
    {
        if (stage_ == stage::on_primary) give_up();
    }

    /// Schedules a retry and returns true if the error occurred only because the server is a
    /// standby.
    bool schedule_for_error(std::string_view sqlstate, std::string_view routine = {});
    /// Schedules a retry because the server connection is lost.
    void schedule() { stage_ = stage::due; }
    bool is_due() const { return stage_ == stage::due; }
    /// Starts the retry, and returns the messages to send.
    std::span<const std::byte> begin_retry();
    bool is_retrying() const { return stage_ == stage::retrying; }
    /// Returns true if a standby rejected the request because it cannot run during recovery.
    bool was_rejected_as_write() const
    {
        return stage_ == stage::retrying && was_rejected_as_write_;
    }
    std::string_view messages() const { return messages_; }
    /// Returns the text of the saved Query, or an empty string.
    std::string_view query_text() const;

private:
    enum class stage : std::uint8_t {
        none,
        on_standby,  // the request runs on a standby
        on_primary,  // the request runs on the primary
        due,
        retrying,
    };

    void give_up();

    held_replies& held_;
    std::string messages_;
    stage stage_ = stage::none;
    bool was_rejected_as_write_ = false;
};

}  // namespace pgtorii::core
