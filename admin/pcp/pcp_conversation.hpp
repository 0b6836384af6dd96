#pragma once

#include "config/auth/pcp_conf.hpp"
#include "ha/view/refusal.hpp"

#include <array>
#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

/// The server side of PCP: pcp_server owns the sockets, pcp_conversation authenticates the client
/// and parses its packets, and pcp_commands executes the commands.
/// Source: Pgpool-II, src/pcp_con/pcp_worker.c.
namespace pgtorii::admin {

/// A command of a client that has logged in.
struct pcp_request {
    char letter = 0;         ///< The packet type.
    int number = 0;          ///< A node ID; for pcp_proc_info (P), a process ID.
    std::string text = {};   ///< The argument as sent, or the name of a parameter to set.
    std::string value = {};  ///< The value of a parameter to set (packet type A).
    /// The mode or scope of a shutdown, log rotation, reload or promotion.
    char option = 0;
};

/// Appends an error packet (type E).
void add_pcp_error(std::string& to, const ha::refusal& error);

/// Parses a client's packets and authenticates the client. Performs no socket I/O.
class pcp_conversation {
public:
    using salt = std::array<char, 4>;
    struct environment {
        std::function<config::pcp_users_outcome()> load_users;  ///< Called at every login.
        std::function<salt()> make_salt;
        std::string users_file;  ///< The path of pcp.conf, for error messages.
    };
    enum class step {
        wait,        ///< The next packet is incomplete.
        answer,      ///< The response is in `out`, and the next packet may be read.
        command,     ///< The caller must execute request().
        disconnect,  ///< The client has ended the session.
        refuse,      ///< An error is in `out`. The caller sends it and closes the connection.
        deny,        ///< Like `refuse`, but after auth_delay, because the password was wrong.
    };

    explicit pcp_conversation(environment env) : env_(std::move(env)) {}

    /// Processes the first packet of `input` and removes it. Must not be called again after a step
    /// that closes the connection.
    step next(std::string& input, std::string& out);

    /// Returns the parsed command, which is valid until next() is called again.
    const pcp_request& request() const { return request_; }
    bool is_logged_in() const { return !user_.empty(); }
    const std::string& user() const { return user_; }
    /// Returns the last error that was sent to the client, for the log.
    const ha::refusal& last_error() const { return last_error_; }

private:
    step refuse(std::string& out, std::string message, std::string detail,
                step status = step::refuse);
    step log_in(std::string_view body, std::string& out);
    step read_command(char letter, std::string_view body, std::string& out);

    environment env_;
    pcp_request request_;
    ha::refusal last_error_;
    std::string user_;
    salt salt_{};
    bool has_salt_ = false;  // a salt is valid for one login attempt
};

}  // namespace pgtorii::admin
