#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

struct pool;

/// A NotificationResponse. All subscriptions of its channel share one copy.
struct notification {
    std::uint32_t sender = 0;  ///< The process ID of the notifying backend.
    std::string channel;
    std::string payload;
    /// Causal reads and the query cache have accounted for the sender's write. Accessed through
    /// std::atomic_ref.
    mutable bool is_write_noted = false;

    /// Parses a message body. Returns nullopt if it is malformed.
    static std::optional<notification> read(std::string_view body);
    /// Returns the size that counts towards subscription::queue_bytes_max.
    std::size_t size() const { return channel.size() + payload.size() + 64; }
};
using notification_ptr = std::shared_ptr<const notification>;

/// Returns this process's private channel for markers; see subscription.
const std::string& marker_channel();
/// Returns LISTEN or UNLISTEN (`command`) for a channel, with a semicolon.
std::string channel_statement(std::string_view command, std::string_view channel);

/// Queues the notifications of a listening connection for one session. Any thread may use it.
///
/// A marker is a notification that the session sends on its own server connection. PostgreSQL gives
/// all listeners the same order, so it marks the same position on both connections.
class subscription {
public:
    static constexpr std::size_t queue_bytes_max = 32 * 1024 * 1024;

    enum class status : std::uint8_t {
        pending,     ///< The listening connection does not have all channels yet.
        active,      ///< Notifications are queued.
        paused,      ///< Nothing is queued any more, but the channels stay in use.
        lost,        ///< The listening connection has failed. The queue has no gap.
        overflowed,  ///< The queue has reached its limit, and was discarded.
    };

    /// `wake` is called for a new status, a marker, and a notification in an empty queue.
    subscription(std::shared_ptr<const pool> of, std::vector<std::string> names,
                 std::function<void()> wake);

    const std::uint64_t id;
    const std::shared_ptr<const pool> login;  ///< Has the session's database, user and credential.
    const std::vector<std::string> channels;

    // For the listening connection.
    void activate();
    void lose();
    void push(const notification_ptr& next);
    /// Records the position of the expected marker. Ignores any other payload.
    void mark(std::string_view payload);

    // For the session.
    status state() const;
    /// Returns the payload of a new marker, which begins with `id` and cannot be guessed.
    std::string expect_marker();
    bool has_marker() const;
    /// Removes the notifications that precede the marker. Returns nullopt if there is no marker.
    std::optional<std::vector<notification_ptr>> take_to_marker();
    /// Removes the oldest notifications, until their sizes reach `bytes`. Forgets the marker.
    std::vector<notification_ptr> take(std::size_t bytes);
    void pause();

private:
    notification_ptr pop();
    void discard_queue(status next);

    const std::function<void()> wake_;
    mutable std::mutex mutex_;
    status status_ = status::pending;
    std::deque<notification_ptr> queue_;
    std::size_t queue_bytes_ = 0;
    std::string expected_marker_;
    std::optional<std::size_t> marker_position_;
};
using subscription_ptr = std::shared_ptr<subscription>;

}  // namespace pgtorii::core
