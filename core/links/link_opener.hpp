#pragma once

#include "core/links/link_home.hpp"
#include "core/links/link_login.hpp"
#include "core/links/link_opening.hpp"
#include "core/links/server_dial.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Opens a server connection: connects, negotiates TLS and logs in. It never blocks: the owner
/// calls go_on() initially and after each event, and enforces the timeouts. Only its own worker
/// may use it.
///
/// Invariants: the server receives only what link_login produces, and a client receives messages
/// only through the steps `prompt_client` and `notify_client`.
class link_opener {
public:
    enum class step : std::uint8_t {
        waits,
        prompt_client,  ///< Send message() to the client, and forward its response before the next
                        ///< call.
        notify_client,  ///< Send message() to the client, which does not respond.
        over,           ///< The login has succeeded or failed; see outcome().
    };

    /// `packet` is the startup message. The event `secret_event` is raised when SCRAM keys or a
    /// password arrive. With `relays`, the server's challenges go to the client if the pool has no
    /// credential. All arguments except the packet must outlive this object.
    link_opener(link_home& home, server_connection& link, const server_dial::listener& dial_events,
                std::uint32_t secret_event, std::string packet, std::string_view user, bool relays);
    ~link_opener();

    /// Accepts the role and defaults that the server gives, and moves the connection to the pool
    /// that has them. Otherwise the connection gets those of its pool. Call it before go_on().
    void open_for_new_session() { is_for_new_session_ = true; }

    step go_on();
    /// Returns true once the server has accepted the connection.
    bool is_connected() const { return login_.has_value(); }
    /// Returns the message of the last step, which is valid until the next non-const call.
    std::span<const std::byte> message() const { return login_->message(); }
    const opening& outcome() const { return outcome_; }

private:
    // Logging in with the pool's role and default settings: link_opener_defaults.cpp
    void begin_attempts();
    bool must_log_in_again();
    bool evaluate_login();
    bool close_for_next_attempt();
    void note_settings();

    // Retrying with another password: link_opener_passwords.cpp
    struct command_login;
    void reconnect();
    bool is_password_rejected() const;
    bool retry_with_previous_password();
    bool use_newest_password();
    bool retry_with_newest_password();
    void note_password();
    void note_growth(bool is_possible);
    void use_password_command(const ha::node_view& node);
    step advance_with_command();
    step give_up_on_command(const std::string& failure);

    step advance_attempt();
    step advance_connect();
    step advance_login();
    void update_pool_after_login();
    step fail(std::string why);

    link_home& home_;
    server_connection& link_;
    std::shared_ptr<pool> pool_;  // the connection may be destroyed first
    server_dial::listener dial_events_;
    std::uint32_t secret_event_;
    std::string packet_;
    std::string_view user_;
    bool relays_challenges_;  // the client may answer the server's challenges
    credential::server_secrets secrets_;
    std::shared_ptr<command_login> command_;  // null without server_password_command
    std::optional<server_dial> dial_;         // connects the socket; never empty
    // Created after connecting, since channel binding needs TLS.
    std::optional<link_login> login_;
    std::optional<awaited_keys> scram_keys_;  // set while SCRAM keys are being derived
    // Verifies that this is the expected server; each login gets a copy.
    ha::identity_check identity_;
    opening outcome_;
    std::optional<login_attempts> attempts_;
    bool is_for_new_session_ = false;
    credential_ptr newest_password_;  // once it has been tried in place of the pool's own
    const clock::time_point began_ = home_.loop.now();
    bool has_begun_ = false;
    bool is_over_ = false;
    bool is_closing_ = false;  // the connection is being closed before the next attempt
};

}  // namespace pgtorii::core
