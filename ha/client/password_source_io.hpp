#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/client/password_cache.hpp"

#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Returns true if server_password_command supplies the password of this server user.
bool has_password_command(const config::settings& settings, std::string_view user);

/// Runs server_password_command for a password_cache. Belongs to the thread of `home`, but a
/// password_attempts may use it on any thread.
class password_source {
public:
    static constexpr std::chrono::seconds command_timeout{10};

    password_source(runtime::executor home, const config::settings& settings);
    ~password_source();
    password_source(const password_source&) = delete;
    password_source& operator=(const password_source&) = delete;

    /// Returns the password_source that is attached to this executor's io_context, or null.
    static password_source* of(const runtime::executor& home);

    void reconfigure(const config::settings& settings);
    /// Kills the running commands. The executor must run out of work before the source is
    /// destroyed.
    void stop();
    /// Returns true if the command supplies this user's password.
    bool covers(std::string_view user) const;
    std::vector<password_fault> faults() const;

private:
    friend class password_attempts;

    void update(const std::function<void(password_cache&)>& change);
    void advance();
    runtime::awaitable<> run(password_key key);

    runtime::task_group runs_;
    runtime::timer wake_;
    // Protects the members below; only the owning thread changes settings.
    mutable std::mutex mutex_;
    std::string command_;
    config::string_list users_;
    std::chrono::seconds lifetime_{};
    password_cache cache_;
};

/// The passwords that one login tries in turn. The first attempt never waits, and may have no
/// password. So the command delays no login at a server that is down or asks for none.
class password_attempts {
public:
    password_attempts(password_source& source, password_key key,
                      clock::time_point deadline = clock::time_point::max());

    const password_ptr& current() const { return current_; }
    void on_accepted();
    /// Reports that current() is missing or rejected. `deliver` runs on the source's thread.
    void request_next(std::function<void(password_answer)> deliver);
    /// Adopts the delivered password. Returns false if the login must give up.
    bool take(const password_answer& answer);

private:
    password_source& source_;
    password_key key_;
    clock::time_point deadline_;
    password_ptr current_;
    /// The number of login attempts so far.
    int count_ = 1;
};

}  // namespace pgtorii::ha
