#pragma once

#include "core/base/result.hpp"
#include "ha/client/reply_frames.hpp"
#include "ha/client/serializable_retry.hpp"
#include "ha/client/server_login.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/identity_check.hpp"
#include "protocol/writer.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace pgtorii::ha {

/// A conversation with one server, without I/O: a log-in, then one question after the other on the
/// same connection. Derived classes know the questions and read the rows.
///
/// The driver sends output() after construction, after a question and after each on_bytes, until
/// is_done; then it may ask (again). A server that gives an error instead of an answer has refused
/// that question; the conversation goes on.
class server_talk {
public:
    server_talk(const server_talk&) = delete;
    server_talk& operator=(const server_talk&) = delete;

    std::span<const std::byte> output() const { return output_.bytes(); }
    /// All of output() has been sent; it is overwritten.
    void on_sent();
    virtual void on_bytes(std::span<const std::byte> bytes);
    /// See server_login.
    const key_derivation& missing_keys() const { return login_.missing_keys(); }
    void on_keys(const result<protocol::scram_client_keys>& keys)
    {
        on_login_step(login_.on_keys(keys));
    }
    /// The server has closed the connection.
    void on_end();

    /// Continues on an idle connection that has logged in already. Call it after construction.
    void skip_login();
    /// Makes the check a part of the login. Call it before on_bytes().
    void verify(const identity_check& check) { identity_ = check; }

    /// If login().needs_other_password(), the driver must call one of the next two functions.
    const server_login& login() const { return login_; }
    /// See server_login::restart().
    void restart_login(std::string_view password, bool is_private);
    /// `command_failure` is empty if server_password_command works.
    void give_up_login(const std::string& command_failure);

    /// Nothing is owed: logged in, answered, or failed.
    bool is_done() const { return state_ == state::idle || state_ == state::failed; }
    /// Why nothing more can be asked; none while all is well.
    error_code failure() const { return failure_; }
    /// The server's own words when it has refused the log-in or the last question; else empty.
    const std::string& refusal() const { return refusal_; }

protected:
    /// What happens to messages that arrive while no query is running.
    enum class idle_input : std::uint8_t {
        checked,  ///< An error, or the end of the stream, fails the conversation.
        ignored,  ///< Reading stops at the end of the result, which therefore stays valid.
    };

    explicit server_talk(check_login login, idle_input while_idle = idle_input::checked);
    ~server_talk() = default;

    /// The buffer for the next question, which ends with a ReadyForQuery. Only when is_done()
    /// without failure().
    protocol::message_buffer& begin_question();
    void end_question() { state_ = state::idle; }
    void fail(error_code why);
    bool is_older_than_10() const { return login_.is_older_than_10(); }
    server_login& login_state() { return login_; }
    void on_login_step(server_login::outcome reached);

    /// Called when the login has succeeded, been rejected or failed.
    virtual void on_login_end(server_login::outcome) {}
    /// Handles a message after the login. An override passes on the types that it leaves alone.
    virtual void on_answer_message(char type, std::span<const std::byte> body);
    /// A DataRow of the answer. An error ends the conversation.
    virtual error_code on_row(std::span<const std::byte> body) = 0;
    /// Rows that have come are worth nothing: an error has followed, or the conversation is over.
    virtual void on_refusal() = 0;

private:
    enum class state : std::uint8_t { logging_in, idle, asking, failed };

    void finish_login(server_login::outcome reached);
    void continue_verification();
    void on_identity_message(char type);
    bool on_message(char type, std::span<const std::byte> body);
    bool is_reading() const
    {
        return while_idle_ == idle_input::ignored ? !is_done() : state_ != state::failed;
    }

    idle_input while_idle_;
    protocol::message_buffer output_;
    server_login login_;
    identity_check identity_;
    serializable_retry retry_;
    reply_frames frames_;
    state state_ = state::logging_in;
    error_code failure_;
    std::string refusal_;
};

}  // namespace pgtorii::ha
