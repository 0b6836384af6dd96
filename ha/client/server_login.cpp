#include "ha/client/server_login.hpp"

#include "config/text/secret.hpp"
#include "ha/client/server_fault.hpp"
#include "ha/view/error.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/authentication.hpp"

#include <utility>

namespace pgtorii::ha {

server_login::server_login(check_login login, protocol::message_buffer& out)
    : login_(std::move(login)),
      out_(out)
{
    send_startup_message();
}

void server_login::restart(std::string_view password, bool is_private)
{
    config::wipe(login_.password);
    login_.password = password;
    uses_command_ = true;
    allows_clear_text_ = is_private;
    has_sent_password_ = false;
    proof_.emplace();
    missing_keys_ = {};
    failure_ = {};
    sqlstate_.clear();
    message_.clear();
    out_.wipe();
    send_startup_message();
}

bool server_login::needs_other_password() const
{
    // pg_hba.conf rejects a login before the password, and NOLOGIN after AuthenticationOk.
    const bool is_rejected =
        has_sent_password_ && !is_authenticated_ && sqlstate_.starts_with("28");
    return uses_command_ && (is_rejected || failure_ == errc::password_missing);
}

void server_login::note_command_failure(const std::string& cause)
{
    failure_ = errc::password_command_failed;
    sqlstate_ = "28000";
    message_ = failure_.message() + ": " + cause;
}

void server_login::send_startup_message()
{
    protocol::startup_parameters parameters;
    if (!login_.application_name.empty())
        parameters.emplace_back("application_name", login_.application_name);
    if (!login_.options.empty()) parameters.emplace_back("options", login_.options);
    out_.startup_message(login_.user, login_.database, parameters);
}

server_login::outcome server_login::on_message(char type, std::span<const std::byte> body)
{
    // The next word is ours.
    if (missing_keys_ && type == 'R') return fail(errc::reply_unexpected);
    switch (type) {
    case 'N':
    case 'A':
    case 'K':
    case 'v': return outcome::pending;
    case 'S': return on_parameter(body);
    case 'E': return on_error(body);
    case 'R':
        if (!is_authenticated_) return on_authentication(body);
        break;
    case 'Z':
        if (is_authenticated_) return outcome::ready;
        break;
    default: break;
    }
    return fail(errc::reply_unexpected);
}

server_login::outcome server_login::on_authentication(std::span<const std::byte> body)
{
    const auto asked = protocol::read_authentication(body);
    if (!asked) return fail(errc::reply_malformed);
    if (!is_allowed(*asked)) return refuse(errc::authentication_forbidden);
    if (asked->is(protocol::authentication_code::ok)) {
        if (!proof_->may_end()) return fail(errc::reply_unexpected);
        is_authenticated_ = true;
        return outcome::pending;
    }
    if (!allows_clear_text_ && asked->is(protocol::authentication_code::cleartext_password))
        return refuse(errc::password_needs_tls);
    if (login_.password.empty()) return refuse(errc::password_missing);
    has_sent_password_ = true;
    return answer(*asked);
}

bool server_login::is_allowed(const protocol::authentication_message& asked) const
{
    using enum protocol::authentication_code;
    const auto& allowed = login_.allowed_methods;
    if (asked.is(ok)) return has_sent_password_ || allowed.none;
    if (asked.is(cleartext_password)) return allowed.password;
    if (asked.is(md5_password)) return allowed.md5;
    return !asked.is(sasl) || allowed.scram;
}

server_login::outcome server_login::answer(const protocol::authentication_message& asked)
{
    using step = protocol::login_proof::step;
    // Of pool_passwd it may be the md5 form, which servers that ask by md5 take.
    const bool is_md5 = !uses_command_ && protocol::is_md5_verifier(login_.password);
    const protocol::login_secrets known{.user = login_.user,
                                        .password = is_md5 ? std::string_view{} : login_.password,
                                        .md5_verifier =
                                            is_md5 ? login_.password : std::string_view{}};
    const auto made = proof_->on_challenge(asked, known, out_);
    if (!made) return fail(made.error());
    if (*made == step::unprovable) return refuse(errc::authentication_unsupported);
    if (*made != step::derive) return outcome::pending;
    if (const auto keys = cached_login_keys(login_.password, proof_->wanted()))
        return on_keys(*keys);
    missing_keys_ = [password = login_.password, wanted = proof_->wanted()] {
        return derive_login_keys(password, wanted);
    };
    return outcome::pending;
}

server_login::outcome server_login::on_keys(const result<protocol::scram_client_keys>& keys)
{
    missing_keys_ = {};
    if (!keys) return refuse(keys.error());
    if (const auto failure = proof_->on_keys(*keys, out_)) return fail(failure);
    return outcome::pending;
}

server_login::outcome server_login::on_error(std::span<const std::byte> body)
{
    const auto fields = protocol::read_error(body);
    sqlstate_ = fields.sqlstate.value_or(std::string_view{});
    message_ = fields.message.value_or(std::string_view{});
    is_server_broken_ = is_server_fault(fields);
    return refuse(errc::server_refused);
}

server_login::outcome server_login::on_parameter(std::span<const std::byte> body)
{
    const auto told = protocol::read_parameter_status(body);
    if (!told) return fail(errc::reply_malformed);
    if (told->name == "default_transaction_read_only") is_read_only_ = told->value == "on";
    if (told->name == "server_version") {
        const auto major = told->value.substr(0, told->value.find_first_not_of("0123456789"));
        major_version_ = number_from<int>(major, 10).value_or(0);
    }
    return outcome::pending;
}

server_login::outcome server_login::fail(error_code why)
{
    failure_ = why;
    return outcome::failed;
}

server_login::outcome server_login::refuse(error_code why)
{
    failure_ = why;
    return outcome::refused;
}

}  // namespace pgtorii::ha
