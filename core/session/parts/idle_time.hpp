#pragma once

#include "core/session/parts/client.hpp"
#include "core/session/request/session_limits.hpp"

namespace pgtorii::core {

/// Measures and limits the time for which a session waits for its client. `is_open` means that a
/// transaction is open, including a failed one or that of an unfinished request.
class idle_time {
public:
    explicit idle_time(client& owner) : client_(owner) {}

    /// Starts the idle time before a wait. A client with unread replies is slow, not idle.
    void begin(bool is_open)
    {
        if (!is_counting() && client_.output.is_empty()) start(is_open);
    }
    /// Ends the idle time, because the client has sent something.
    void end()
    {
        if (is_counting()) stop();
    }
    bool is_counting() const { return since_ != clock::time_point{}; }
    clock::time_point since() const { return since_; }
    bool is_limited(bool is_open) const
    {
        return idle_limit_of(*client_.settings, is_open).what != idle_limit::kind::none;
    }
    /// Returns true if the limit has passed. The client then has the error, and the session ends.
    bool has_expired(bool is_open)
    {
        return is_counting() && client_.is_timed_out() && report_limit(is_open);
    }
    /// Ends the session for client_idle_limit_in_recovery.
    void evict();

private:
    void report_timeout(const idle_limit& passed);
    void start(bool is_open);
    void stop();
    bool report_limit(bool is_open);

    client& client_;
    clock::time_point since_{};  // the epoch while the client is not idle
};

}  // namespace pgtorii::core
