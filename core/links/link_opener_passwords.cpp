// Repeats a login with another password: from pool_passwd, from a later client of the same role,
// or from server_password_command.

#include "core/links/link_opener.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/client/password_source_io.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::core {

struct link_opener::command_login {
    command_login(ha::password_source& source, ha::password_key key)
        : attempts(source, std::move(key))
    {
    }

    ha::password_attempts attempts;
    std::optional<runtime::awaited_value<ha::password_answer>> next;
};

void link_opener::reconnect()
{
    login_.reset();
    link_.transport.close();
    link_.output.clear();
    dial_.emplace(link_.transport, dial_events_, home_.place_of(link_));
}

bool link_opener::is_password_rejected() const
{
    return outcome_.what == opening::outcome::refused && outcome_.is_proven &&
           !link_.is_authenticated;
}

/// Reconnects with the old password if the new one was rejected. pool_passwd may have changed
/// before the server has, or before a standby has replayed the change. A defined name may have
/// moved to a server that must not see the old one.
bool link_opener::retry_with_previous_password()
{
    if (!secrets_.previous || home_.settings->definition || !is_password_rejected()) return false;
    if (!newest_password_) {
        runtime::log::write(
            config::message_level::log, {.process_kind = "CHILD"},
            {.message =
                 fmt::format("server {} rejected the new password of user \"{}\" in pool_passwd",
                             link_.node(), user_),
             .detail = "Trying the previous password."});
    }
    secrets_.current = std::exchange(secrets_.previous, nullptr);
    reconnect();
    return true;
}

/// As in PostgreSQL, a session outlives the password with which it began. Returns false if no other
/// password of its role is known.
bool link_opener::use_newest_password()
{
    if (is_for_new_session_ || command_ || !secrets_.current || !link_.owning_pool()->family)
        return false;
    auto newest = home_.links.newest_password(*link_.owning_pool());
    const auto equals = [&newest](const credential_ptr& other) {
        return other && other->fingerprint() == newest->fingerprint();
    };
    if (!newest || equals(secrets_.current) || equals(newest_password_)) return false;
    secrets_.current = newest_password_ = std::move(newest);
    return true;
}

bool link_opener::retry_with_newest_password()
{
    // The new password may be of another kind, such as SCRAM instead of MD5.
    const bool is_unfit = outcome_.what == opening::outcome::challenged;
    if ((!is_password_rejected() && !is_unfit) || !use_newest_password()) return false;
    reconnect();
    return true;
}

/// Records in the pool how the login has ended.
void link_opener::note_password()
{
    const auto& of = link_.owning_pool();
    const bool is_own = !newest_password_ || secrets_.current != newest_password_;
    const bool is_proven = outcome_.is_proven;
    outcome_.is_proven &= is_own;  // nothing is proven about the password of the pool's clients
    if (!of->family || command_ || !secrets_.current || link_.node() != home_.view->primary) return;
    if (outcome_.is_wrong_password() && !is_for_new_session_) note_growth(false);
    if (outcome_.what != opening::outcome::ready || !is_proven) return;
    if (is_own)
        home_.links.note_password(link_, secrets_.current);
    else
        home_.links.retire(*of);
}

void link_opener::use_password_command(const ha::node_view& node)
{
    command_ = std::make_shared<command_login>(
        *home_.passwords, ha::password_key{std::string{user_}, node.hostname, node.port});
    if (const auto& first = command_->attempts.current())
        secrets_.current = home_.credential_of(first);
}

link_opener::step link_opener::advance_with_command()
{
    auto& [attempts, next] = *command_;
    if (next) {
        if (!next->is_there()) return step::waits;
        const auto answer = next->take();
        next.reset();
        if (!attempts.take(answer)) return give_up_on_command(answer.failure);
        secrets_.current = home_.credential_of(attempts.current());
        reconnect();
    }
    const auto reached = login_ ? advance_login() : advance_connect();
    if (reached != step::over) return reached;
    if (outcome_.is_proven && link_.is_authenticated) attempts.on_accepted();
    const bool is_missing = outcome_.asked && !attempts.current();
    if (!is_missing && !(is_password_rejected() && outcome_.error.sqlstate.starts_with("28")))
        return step::over;
    link_.transport.close();
    attempts.request_next(next.emplace(home_.loop, dial_events_.events, secret_event_).deliver());
    return step::waits;
}

link_opener::step link_opener::give_up_on_command(const std::string& failure)
{
    const auto rejection = outcome_.asked ? std::string{} : outcome_.error.message;
    outcome_ = {};
    outcome_.what = opening::outcome::refused;
    // 28P01 would make the client ask its user for another password.
    outcome_.error = {
        .severity = "FATAL",
        .sqlstate = "28000",
        .message =
            failure.empty()
                ? fmt::format("server {} rejected the password of user \"{}\" from "
                              "server_password_command",
                              link_.node(), user_)
                : fmt::format("server_password_command failed for user \"{}\" and server {}: {}",
                              user_, link_.node(), failure),
        .detail = rejection};
    return step::over;
}

}  // namespace pgtorii::core
