#pragma once

#include "config/auth/pcp_conf.hpp"
#include "ha/view/refusal.hpp"

#include <array>
#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

/// The side of PCP that answers: pcp_server has the sockets, pcp_conversation the words up to the
/// login, pcp_commands what follows. Source: Pgpool-II, src/pcp_con/pcp_worker.c.
namespace pgtorii::admin {

/// A command of a client that has logged in.
struct pcp_request {
    char letter = 0;
    int number = 0;          ///< A node id, or of P a process id.
    std::string text = {};   ///< The argument as it came; of A the parameter.
    std::string value = {};  ///< Of A.
    char option = 0;         ///< Of T, t, V, Z, J and j.
};

/// Appends the E packet that tells a client of a refusal.
void add_pcp_error(std::string& to, const ha::refusal& told);

/// Reads what a client sends, and lets it in. Knows no socket and no clock.
class pcp_conversation {
public:
    using salt = std::array<char, 4>;
    struct surroundings {
        std::function<config::pcp_users_outcome()> load_users;  ///< Asked at every login.
        std::function<salt()> make_salt;
        std::string users_file;  ///< Its name, for the client.
    };
    enum class step {
        wait,     ///< A part of the next packet is missing.
        answer,   ///< The answer is in `out`, and the next packet may be read.
        command,  ///< request() is to be carried out.
        leave,    ///< The client says goodbye.
        refuse,   ///< The refusal is in `out`; then the connection is closed.
        deny,     ///< The same, after a pause: a password was wrong.
    };

    explicit pcp_conversation(surroundings around) : around_(std::move(around)) {}

    /// Takes the packet at the head of `input`, and removes it there. Not to be called again after
    /// leave, refuse and deny.
    step next(std::string& input, std::string& out);

    /// Valid until next() is called again.
    const pcp_request& request() const { return request_; }
    bool is_logged_in() const { return !user_.empty(); }
    const std::string& user() const { return user_; }
    /// What the last refusal was about, for the log.
    const ha::refusal& told() const { return told_; }

private:
    step refuse(std::string& out, std::string message, std::string detail, step how = step::refuse);
    step log_in(std::string_view body, std::string& out);
    step read_command(char letter, std::string_view body, std::string& out);

    surroundings around_;
    pcp_request request_;
    ha::refusal told_;
    std::string user_;
    salt salt_{};
    bool has_salt_ = false;  // it serves for one answer
};

}  // namespace pgtorii::admin
