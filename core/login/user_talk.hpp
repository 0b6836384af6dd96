#pragma once

#include "config/text/secret.hpp"
#include "core/login/lockout.hpp"
#include "ha/client/server_talk.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Questions to a server about users who want to log in: what it keeps of their passwords
/// (auth_query), and which roles they are in. Names go as parameters, never in the text.
class user_talk final : public ha::server_talk {
public:
    explicit user_talk(ha::check_login login) : server_talk(std::move(login)) {}

    /// `query` gives the user's name and secret, in that order, for $1.
    void ask_secret(std::string_view query, std::string_view user);
    /// All roles that the user is in, by whatever way.
    void ask_roles(std::string_view user);
    /// Needs no privileges. statuses() has the results in the same order.
    void ask_statuses(std::span<const role_login> logins);

    const std::vector<std::string>& roles() const { return roles_; }
    const std::vector<role_status>& statuses() const { return statuses_; }
    struct user_row {
        std::string name;  ///< Empty if it is null, or there is no row.
        std::optional<config::secret> secret;
    };
    const user_row& last_row() const { return last_row_; }
    /// Returns the first row that has a password, or an empty one.
    const user_row& first_row_with_secret() const { return first_row_with_secret_; }
    bool has_extra_columns() const { return has_extra_columns_; }
    /// The server has refused the question.
    bool is_refused() const { return is_refused_; }
    /// After ask_statuses() has failed: a parameter was the cause.
    bool has_rejected_a_name() const { return sqlstate_.starts_with("22"); }
    /// After ask_secret() has failed: the error only means that there is no such user. The name is
    /// invalid in the server's encoding, or SELECT INTO STRICT found no row.
    bool is_user_unknown() const { return sqlstate_ == "22021" || sqlstate_ == "P0002"; }

private:
    static constexpr std::size_t role_count_max = 10'000;

    void ask(std::string_view query, std::string_view user);
    void on_answer_message(char type, std::span<const std::byte> body) override;
    error_code on_row(std::span<const std::byte> body) override;
    void on_refusal() override;

    enum class subject : std::uint8_t { secret, roles, statuses };
    subject subject_ = subject::secret;
    bool is_status_query_prepared_ = false;
    std::string sqlstate_;  // of the last error
    bool is_refused_ = false;
    user_row last_row_;
    bool has_extra_columns_ = false;
    user_row first_row_with_secret_;
    std::vector<std::string> roles_;
    std::vector<role_status> statuses_;
};

}  // namespace pgtorii::core
