#pragma once

#include "core/base/result.hpp"
#include "ha/client/login_keys.hpp"
#include "ha/view/cluster_config.hpp"
#include "protocol/login_proof.hpp"
#include "protocol/server_messages.hpp"
#include "protocol/writer.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace pgtorii::ha {

/// A log-in at a server from the startup message to its first ReadyForQuery, without I/O: what
/// every conversation of the control plane begins with. What is to be sent is appended to the
/// owner's buffer, and may hold a password.
class server_login {
public:
    enum class outcome : std::uint8_t {
        pending,
        ready,    ///< Logged in, idle.
        refused,  ///< The server said no, or asks for something that we can't give.
        failed,   ///< It doesn't speak PostgreSQL's language.
    };

    /// Appends the startup message. `out` must outlive it.
    server_login(check_login login, protocol::message_buffer& out);

    /// The next message of the server. Not after an outcome other than `pending`.
    outcome on_message(char type, std::span<const std::byte> body);

    /// What the login waits for: to be run where nobody waits, as it may take a second. Then
    /// on_keys.
    const key_derivation& missing_keys() const { return missing_keys_; }
    outcome on_keys(const result<protocol::scram_client_keys>& keys);

    const check_login& as() const { return login_; }
    /// Starts over with a password from server_password_command, which may be empty. It is sent in
    /// clear text only if the connection `is_private`.
    void restart(std::string_view password, bool is_private);
    bool is_password_accepted() const { return has_sent_password_ && is_authenticated_; }
    /// Returns true if the password given to restart() was needed and empty, or was rejected.
    bool needs_other_password() const;
    void note_command_failure(const std::string& cause);

    /// Why it was refused or has failed.
    error_code failure() const { return failure_; }
    const std::string& sqlstate() const { return sqlstate_; }    ///< Empty: not the server's word.
    const std::string& message() const { return message_; }      ///< The server's own words.
    bool is_server_broken() const { return is_server_broken_; }  ///< See is_server_fault().
    /// Its default_transaction_read_only, for this user.
    bool is_read_only() const { return is_read_only_; }
    bool is_older_than_10() const { return major_version_ > 0 && major_version_ < 10; }

private:
    void send_startup_message();
    outcome on_authentication(std::span<const std::byte> body);
    bool is_allowed(const protocol::authentication_message& asked) const;
    outcome answer(const protocol::authentication_message& asked);
    outcome on_error(std::span<const std::byte> body);
    outcome on_parameter(std::span<const std::byte> body);
    outcome fail(error_code why);
    outcome refuse(error_code why);

    check_login login_;
    protocol::message_buffer& out_;
    std::optional<protocol::login_proof> proof_{std::in_place};  // never empty
    key_derivation missing_keys_;
    bool uses_command_ = false;
    bool allows_clear_text_ = true;
    bool has_sent_password_ = false;
    bool is_authenticated_ = false;
    int major_version_ = 0;  // 0: the server did not report server_version
    bool is_read_only_ = false;
    bool is_server_broken_ = false;
    error_code failure_;
    std::string sqlstate_;
    std::string message_;
};

}  // namespace pgtorii::ha
