#pragma once

#include "core/session/parts/client.hpp"
#include "core/state/session_limits.hpp"

namespace pgtorii::core {

/// The time in which a client says nothing and is waited for, and what it may take. `is_open`: the
/// client keeps a transaction open, a failed one or that of an unfinished unit included.
class idle_time {
public:
    explicit idle_time(client& whose) : client_(whose) {}

    /// Before a wait for the client's next message. One that has not taken its replies yet is slow,
    /// not idle.
    void begin(bool is_open)
    {
        if (!is_now() && client_.output.is_empty()) start(is_open);
    }
    /// The client has said something.
    void end()
    {
        if (is_now()) stop();
    }
    bool is_now() const { return since_ != clock::time_point{}; }
    clock::time_point since() const { return since_; }
    bool is_limited(bool is_open) const
    {
        return idle_limit_of(*client_.settings, is_open).what != idle_limit::kind::none;
    }
    /// Then the client has been told, and the session is to end.
    bool is_too_long(bool is_open)
    {
        return is_now() && client_.is_timed_out() && report_limit(is_open);
    }
    /// Ends the session for client_idle_limit_in_recovery.
    void evict();

private:
    void tell(const idle_limit& passed);
    void start(bool is_open);
    void stop();
    bool report_limit(bool is_open);

    client& client_;
    clock::time_point since_{};  // epoch: the client waits for us, or is being served
};

}  // namespace pgtorii::core
