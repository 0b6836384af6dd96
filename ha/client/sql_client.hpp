#pragma once

#include "core/base/result.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/client/serializable_retry.hpp"
#include "ha/client/server_login.hpp"
#include "ha/client/sql_reply.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/identity_check.hpp"
#include "protocol/writer.hpp"

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A statement for the extended query protocol.
struct sql_statement {
    std::string_view text;
    std::vector<std::optional<std::string_view>> parameters{};
    /// If not empty, the text is sent only at the first use of the name, even if that fails.
    std::string_view name{};
};

/// The client for all of pgtorii's own queries, without I/O. It logs in, sends requests, and keeps
/// their replies. The server is not trusted, so what is kept is bounded.
///
/// The driver sends output() after construction, after a request and after each on_bytes(), until
/// is_done(). An ERROR fails only its request; see failure() for everything else.
class sql_client {
public:
    static constexpr std::size_t default_reply_bytes_max = 16 * 1024 * 1024;
    static constexpr std::size_t row_count_max = 100'000;

    /// The limits cover the login, or the requests that are sent together.
    explicit sql_client(check_login login, std::size_t reply_bytes_max = default_reply_bytes_max);
    sql_client(const sql_client&) = delete;
    sql_client& operator=(const sql_client&) = delete;

    /// Sends a simple query. Requests that are made before on_sent() go out together, and replace
    /// the earlier replies. After a failure(), nothing is sent and the reply is incomplete.
    void query(std::string_view sql);
    /// Like query(), but runs the statements in one transaction, with one reply.
    void execute(std::initializer_list<sql_statement> statements);
    /// Makes an ERROR of the last request a failure(), so that no further reply is waited for.
    void require_success() { required_request_ = replies_.size() - 1; }
    bool is_prepared(std::string_view name) const { return prepared_.contains(name); }

    /// Returns a reply for each request that went out together.
    std::span<const sql_reply> replies() const { return replies_; }
    /// Returns the reply to the last request, which must exist.
    const sql_reply& reply() const { return replies_.back(); }
    /// Returns true if no reply is outstanding, or after a failure.
    bool is_done() const { return state_ == state::idle || state_ == state::failed; }
    /// Returns the reason why the connection is unusable, if it is.
    error_code failure() const { return failure_; }
    /// Returns the last error that the server has sent since the login and the last request.
    const std::optional<sql_error>& error() const { return error_; }
    /// Returns the message of error() or of a rejected login, or else an empty string.
    const std::string& refusal() const { return error_ ? error_->message : login_.message(); }

    std::span<const std::byte> output() const { return output_.bytes(); }
    /// Reports that all of output() has been sent, and overwrites it.
    void on_sent();
    void on_bytes(std::span<const std::byte> bytes);
    /// Reports that the server has closed the connection.
    void on_end();
    /// See server_login.
    const key_derivation& missing_keys() const { return login_.missing_keys(); }
    void on_keys(const result<protocol::scram_client_keys>& keys)
    {
        on_login_step(login_.on_keys(keys));
    }

    /// Continues on an idle connection that has logged in already. Call it after construction.
    void skip_login();
    /// Makes the check a part of the login. Call it before on_bytes().
    void verify(const identity_check& check) { identity_ = check; }
    /// If login().needs_other_password(), the driver must call restart_login() or give_up_login().
    const server_login& login() const { return login_; }
    /// Stays `ready` if the connection fails later.
    server_login::outcome login_outcome() const { return login_outcome_; }
    /// See server_login::restart().
    void restart_login(std::string_view password, bool is_private);
    /// `command_failure` is empty if server_password_command works.
    void give_up_login(const std::string& command_failure);

private:
    enum class state : std::uint8_t { logging_in, idle, asking, failed };

    bool begin_request();
    void fail(error_code why);
    void on_message(char type, std::span<const std::byte> body);
    void on_login_step(server_login::outcome reached);
    void finish_login(server_login::outcome reached);
    void continue_verification();
    void on_identity_message(char type);
    void on_error(std::span<const std::byte> body);
    error_code on_reply_message(char type, std::span<const std::byte> body);
    error_code on_description(std::span<const std::byte> body);
    error_code on_row(std::span<const std::byte> body);

    const std::size_t reply_bytes_max_;
    protocol::message_buffer output_;
    server_login login_;
    server_login::outcome login_outcome_ = server_login::outcome::pending;
    identity_check identity_;
    serializable_retry retry_;
    reply_frames frames_;
    state state_ = state::logging_in;
    error_code failure_;
    std::optional<sql_error> error_;
    std::set<std::string, std::less<>> prepared_;
    std::vector<sql_reply> replies_;
    std::size_t complete_count_ = 0;  // of replies_
    std::optional<std::size_t> required_request_;
    bool is_in_result_ = false;  // further rows belong to the last result
    std::size_t reply_bytes_ = 0;
    std::size_t row_count_ = 0;
};

}  // namespace pgtorii::ha
