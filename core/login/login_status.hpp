#pragma once

#include "core/base/clock.hpp"

#include <atomic>

namespace pgtorii::core {

/// Tracks whether the role and password of a pool are still valid. Any thread.
class login_status {
public:
    /// Returns true if the login is no longer valid, so that a server must authenticate new
    /// clients.
    bool is_retired() const { return is_retired_; }
    void retire() { is_retired_ = true; }
    /// Records that a server has accepted the login.
    void accept() { is_retired_ = false; }

    bool is_watched() const { return is_watched_; }
    /// Returns true for the first caller, which must register the pool with the role_monitor.
    bool begin_watch() { return !is_watched_.exchange(true); }
    /// Returns true unless the last role check has found that the role cannot become a superuser.
    bool can_be_superuser() const { return can_be_superuser_; }
    void note_role_check(bool can_be_superuser) { can_be_superuser_ = can_be_superuser; }

    /// Returns true while a client has the primary verify the password.
    bool is_verifying() const { return verified_at_.load() == running; }
    /// Returns true if the last verification has ended after `since`.
    bool is_verified_after(clock::time_point since) const
    {
        const auto last = verified_at_.load();
        return last != running && last > since;
    }
    /// Returns false if a verification is running or has ended after `since`.
    bool begin_verification(clock::time_point since)
    {
        auto last = verified_at_.load();
        return last <= since && verified_at_.compare_exchange_strong(last, running);
    }
    void finish_verification(clock::time_point now) { verified_at_ = now; }
    void abandon_verification() { verified_at_ = never; }

private:
    static constexpr auto never = clock::time_point::min();
    static constexpr auto running = clock::time_point::max();

    std::atomic<clock::time_point> verified_at_{never};
    std::atomic<bool> is_retired_{false};
    std::atomic<bool> is_watched_{false};
    std::atomic<bool> can_be_superuser_{true};
};

}  // namespace pgtorii::core
