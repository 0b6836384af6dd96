#pragma once

#include "core/settings/login_history.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Decides on the login attempts of a server connection, until its defaults (ALTER ROLE or ALTER
/// DATABASE SET) are known to be the wanted ones. One attempt suffices unless the defaults have
/// changed. No I/O.
///
/// A query cannot determine which defaults the preceding login has read. So a login is accepted
/// only if the query finds the version that was known before the login began.
class login_attempts {
public:
    struct request {
        login_history& history;
        int node;
        std::string packet;         ///< The session's startup message.
        login_defaults_ptr wanted;  ///< Null if any defaults are acceptable.
        bool allows_empty = false;  ///< allow_empty_custom_settings
        /// For a new session on a standby: the last known defaults. They are wanted unless the
        /// standby has newer ones.
        login_defaults_ptr latest{};
        /// A default that cannot be restored takes the server's value, which changes wanted().
        bool accepts_new_values = false;
    };
    enum class verdict : std::uint8_t { accepted, again, impossible };

    login_attempts(request options, clock::time_point now);

    /// Returns the startup message of the current attempt.
    const std::string& packet() const { return is_restoring() ? plan_.packet : request_.packet; }
    /// Returns true if this attempt sets the wanted defaults through startup options.
    bool is_restoring() const { return !plan_.packet.empty(); }
    /// Returns the query that follows the login. `is_last`: the login cannot be repeated, since the
    /// client has authenticated itself.
    login_query& begin_query(bool is_last);
    const login_query& query() const { return query_; }

    /// Judges a login whose query has ended. `altered_at`: when a session last ran ALTER ROLE or
    /// ALTER DATABASE.
    verdict on_ready(clock::time_point now, clock::time_point altered_at);
    /// Records that the server has refused a login with added startup options. Another attempt
    /// follows.
    void on_refused(std::string_view message, clock::time_point now);

    /// Returns the server's defaults after on_ready(), or null if they could not be read.
    const login_defaults_ptr& found() const { return known_.defaults; }
    /// Returns the defaults that the connection must have. Requires found().
    const login_defaults_ptr& wanted() const;
    clock::time_point began() const { return began_; }
    /// Returns why the wanted defaults cannot be restored.
    const std::string& obstacle() const { return plan_.obstacle; }

private:
    void plan(clock::time_point now);
    verdict repeat(clock::time_point now);
    restoration needed_restoration() const;

    request request_;
    login_history::entry known_;
    std::string expected_version_;
    restoration refusal_;  // why the server has rejected the options for that version
    restoration plan_;
    login_query query_{login_query::method::none, false};
    clock::time_point began_;
    unsigned count_ = 0;  // the number of repeated attempts
    // The query must list all defaults, because `known_` is missing or out of date.
    bool must_list_values_;
    bool is_last_ = false;  // the login cannot be repeated
};

}  // namespace pgtorii::core
