#include "core/links/link_login.hpp"

#include "core/links/link_pool.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "ha/view/error.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"
#include "protocol/server_refusal.hpp"
#include "protocol/startup.hpp"
#include "routing/catalog/catalog_rows.hpp"

#include <fmt/format.h>

#include <array>
#include <charconv>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::core {

namespace {

/// Each gives a row if the database has a login event trigger. The second is for users that may not
/// read pg_database. A standby would refuse them in a serializable transaction.
constexpr std::array<std::string_view, 2> trigger_questions{
    "SET LOCAL TRANSACTION ISOLATION LEVEL READ COMMITTED; "
    "SELECT FROM pg_catalog.pg_database WHERE "
    "dathasloginevt AND datname OPERATOR(pg_catalog.=) pg_catalog.current_database()",
    "SET LOCAL TRANSACTION ISOLATION LEVEL READ COMMITTED; "
    "SELECT FROM pg_catalog.pg_event_trigger WHERE "
    "evtevent OPERATOR(pg_catalog.=) 'login' AND evtenabled OPERATOR(pg_catalog.<>) 'D'"};

/// Gives a row on a standby. PostgreSQL reports in_hot_standby only since version 14. A query would
/// be refused there if transactions are serializable by default.
constexpr std::string_view recovery_question =
    "SET LOCAL TRANSACTION ISOLATION LEVEL READ COMMITTED; "
    "SELECT WHERE pg_catalog.pg_is_in_recovery()";

/// Zero: not told, or a replication connection, which is asked nothing.
int major_of(const server_connection& link)
{
    int major = 0;
    for (const auto& [name, value] : link.parameters) {
        if (name == "server_version")
            std::from_chars(value.data(), value.data() + value.size(), major);
    }
    return protocol::startup_value(link.owning_pool()->key, "replication") ? 0 : major;
}

bool may_have_login_trigger(const server_connection& link)
{
    return link.major_version >= 17;
}

std::string end_point_of(const server_connection& link)
{
    if (!link.transport.tls()) return {};
    return std::string{protocol::as_text(link.transport.tls()->server_end_point())};
}

bool is_private_link(const server_connection& link)
{
    return link.transport.tls() ||
           reinterpret_cast<const sockaddr*>(link.address.storage.data())->sa_family == AF_UNIX;
}

std::optional<challenge> challenge_of(const protocol::authentication_message& asked)
{
    using code = protocol::authentication_code;
    if (asked.is(code::cleartext_password)) return challenge::clear_text;
    if (asked.is(code::md5_password)) return challenge::md5;
    if (asked.is(code::sasl)) return challenge::scram;
    return std::nullopt;
}

}  // namespace

link_login::link_login(server_connection& link, std::string_view user, bool relays)
    : link_(link),
      user_(user),
      secret_(link.owning_pool()->credential),
      relays_(relays),
      proof_(end_point_of(link))
{
}

void link_login::feed(std::span<const std::byte> received)
{
    message_ = {};
    received_.erase(received_.begin(), received_.begin() + static_cast<std::ptrdiff_t>(used_));
    used_ = 0;
    received_.insert(received_.end(), received.begin(), received.end());
    received_bytes_ += received.size();
}

/// Works off messages until one of them is the owner's matter.
link_login::step link_login::next()
{
    answer_.wipe();
    if (received_bytes_ > message_bytes_max)
        return fail(fmt::format("server sent more than {} bytes during connection startup",
                                message_bytes_max));
    for (;;) {
        const auto rest = std::span<const std::byte>{received_}.subspan(used_);
        const auto header = protocol::peek_header(rest);
        if (!header) return step::need_more;
        if (protocol::check_server_header(*header) || header->total() > message_bytes_max) {
            return fail("server sent a malformed message");
        }
        if (rest.size() < header->total()) return step::need_more;
        message_ = rest.first(header->total());
        used_ += header->total();
        const auto made = on_message(header->type);
        if (made != step::need_more) return made;
    }
}

link_login::step link_login::fail(std::string_view why)
{
    outcome_.what = opening::outcome::unreachable;
    outcome_.error.message = why;
    return step::failed;
}

/// need_more: nothing that the owner has to know.
link_login::step link_login::on_message(char type)
{
    const auto body = message_.subspan(protocol::frame_header::size);
    if (awaits_identity_) return on_identity_answer(type, body);
    if (awaits_defaults_ || awaits_other_ || identity_.is_running())
        return on_own_answer(type, body);
    switch (type) {
    case 'R': return on_challenge(body);
    case 'S':
        if (const auto told = protocol::read_parameter_status(body)) {
            link_.parameters.emplace_back(told->name, told->value);
            if (told->name == "application_name") link_.application_name = told->value;
            if (told->name == "server_version") link_.major_version = major_of(link_);
        }
        return step::need_more;
    case 'K':
        if (const auto key = protocol::read_backend_key_data(body)) {
            link_.backend_pid = key->pid;
            link_.cancel_secret.assign(key->secret.begin(), key->secret.end());
        }
        return step::need_more;
    case 'N':
        // Between the server's question and its AuthenticationOk libpq takes no notice.
        link_.login_notices.insert(link_.login_notices.end(), message_.begin(), message_.end());
        return step::need_more;
    case 'E':
        outcome_.error = protocol::read_error(body).to_error();
        outcome_.what = protocol::is_server_unavailable(outcome_.error.sqlstate)
                            ? opening::outcome::unreachable
                            : opening::outcome::refused;
        return step::failed;
    case 'Z':
        if (!link_.is_authenticated) break;
        return on_ready();
    default: break;
    }
    return fail("server sent an unexpected message during connection startup");
}

void link_login::ask_about_server()
{
    if (!is_trigger_told_ && may_have_login_trigger(link_)) {
        if (question_count_ < trigger_questions.size()) {
            answer_.query(trigger_questions[question_count_++]);
            is_trigger_told_ = true;  // unless an error comes
            return;
        }
        link_.residue.add(residue::login_trigger);  // the server does not say that there is none
    }
    if (const int major = link_.major_version; major > 0 && major < 14 && question_count_ == 0) {
        ++question_count_;
        answer_.query(recovery_question);
    }
}

link_login::step link_login::on_ready()
{
    // Nothing may follow that nobody has asked for, nor may it be ready before it has read all.
    if (used_ != received_.size() || !link_.output.is_empty())
        return fail("server sent unrequested data during connection startup");
    if (link_.major_version > 0) {
        if (const auto sql = identity_.next_query()) {
            answer_.query(*sql);
            return step::answer;
        }
        if (identity_.failure()) return on_unverified();
    }
    awaits_identity_ = std::exchange(must_identify_, false) && link_.major_version > 0;
    if (awaits_identity_) {
        answer_.query(fmt::format("SET LOCAL statement_timeout = 0; SET LOCAL TRANSACTION "
                                  "ISOLATION LEVEL READ COMMITTED; SELECT {}",
                                  ha::server_identity_sql));
    }
    if (attempts_ && !query_)
        query_ = &attempts_->begin_query(link_.residue.has(residue::client_secret));
    awaits_defaults_ = query_ && query_->is_due() && link_.major_version > 0;
    if (awaits_defaults_) answer_.query(query_->sql());
    const auto count_before = question_count_;
    ask_about_server();
    awaits_other_ = question_count_ > count_before;
    if (awaits_identity_ || awaits_defaults_ || awaits_other_) return step::answer;
    link_.status = 'I';
    link_.residue.remove(residue::unfinished_login);
    outcome_.what = opening::outcome::ready;
    return step::ready;
}

link_login::step link_login::on_unverified()
{
    if (identity_.failure() == ha::errc::other_server) return fail(identity_.failure().message());
    outcome_.what = opening::outcome::refused;
    outcome_.error = {.severity = "FATAL",
                      .sqlstate = "55000",
                      .message = identity_.failure().message(),
                      .hint = "Allow the user to call one of these functions."};
    return step::failed;
}

link_login::step link_login::on_own_answer(char type, std::span<const std::byte> body)
{
    switch (type) {
    case 'D':
        if (awaits_defaults_)
            return query_->take_row(body) ? step::need_more
                                          : fail("server sent a malformed message");
        if (identity_.is_running())
            identity_.on_row();
        else if (may_have_login_trigger(link_))
            link_.residue.add(residue::login_trigger);
        else
            link_.began_in_recovery = true;
        return step::need_more;
    case 'E': {
        const auto said = protocol::read_error(body);
        if (said.is_fatal()) return fail(said.to_error().message);
        if (identity_.is_running())
            identity_.on_error();
        else if (awaits_defaults_)
            query_->take_error(said.sqlstate.value_or(""));
        else
            is_trigger_told_ = false;
        return step::need_more;
    }
    case 'S':
        // The server has reloaded its configuration meanwhile.
        if (const auto told = protocol::read_parameter_status(body)) {
            for (auto& [name, value] : link_.parameters) {
                if (name == told->name) value = told->value;
            }
        }
        return step::need_more;
    case 'T':
    case 'C':
    case 'N':
    case 'A': return step::need_more;
    case 'Z':
        if (!std::exchange(awaits_defaults_, false)) return on_ready();
        query_->finish();
        return awaits_other_ ? step::need_more : on_ready();
    default: return fail("server sent an unexpected message during connection startup");
    }
}

link_login::step link_login::on_identity_answer(char type, std::span<const std::byte> body)
{
    switch (type) {
    case 'D': {
        std::array<std::string_view, 1> row;
        if (!routing::read_row(body, row)) return fail("server sent a malformed message");
        link_.server_identity = ha::number_from<std::uint64_t>(row[0], 16).value_or(0);
        return step::need_more;
    }
    case 'E': {
        const auto said = protocol::read_error(body);
        if (said.is_fatal()) return fail(said.to_error().message);
        // Only a missing privilege or function makes the server pass for the one that is sampled.
        constexpr std::uint64_t no_server = 1;
        link_.server_identity = said.sqlstate.value_or("").starts_with("42") ? 0 : no_server;
        return step::need_more;
    }
    case 'Z':
        awaits_identity_ = false;
        return awaits_defaults_ || awaits_other_ ? step::need_more : on_ready();
    default: return on_own_answer(type, body);
    }
}

link_login::step link_login::on_challenge(std::span<const std::byte> body)
{
    const auto asked = protocol::read_authentication(body);
    if (!asked) return fail("server sent a malformed message");
    using code = protocol::authentication_code;
    if (asked->is(code::ok)) {
        if (!proof_.may_end())
            return fail("server accepted the connection without completing SCRAM authentication");
        link_.is_authenticated = true;  // our welcome has an AuthenticationOk of its own
        return step::need_more;
    }
    if (secret_) return prove(*asked);
    const bool is_relayed = asked->is(code::md5_password) || asked->is(code::sasl) ||
                            asked->is(code::sasl_continue) || asked->is(code::sasl_final);
    if (!relays_ || !is_relayed) return on_unprovable(*asked);
    link_.residue.add(residue::client_secret);
    return asked->is(code::sasl_final) ? step::tell : step::ask;
}

link_login::step link_login::prove(const protocol::authentication_message& asked)
{
    if (asked.is(protocol::authentication_code::cleartext_password) &&
        link_.owning_pool()->credential == credential::of_command() && !is_private_link(link_)) {
        outcome_ = {};
        outcome_.what = opening::outcome::refused;
        outcome_.error = {.severity = "FATAL",
                          .sqlstate = "28000",
                          .message = make_error_code(ha::errc::password_needs_tls).message(),
                          .hint = "Set backend_ssl_mode to verify-full."};
        return step::failed;
    }
    const auto made = secret_->answer(proof_, asked, user_, answer_);
    using proof_step = protocol::login_proof::step;
    if (!made) return fail("invalid authentication message from server: " + made.error().message());
    switch (*made) {
    case proof_step::answered:
        outcome_.is_proven = true;
        return answer_.is_empty() ? step::need_more : step::answer;
    case proof_step::derive: return step::derive;
    case proof_step::unprovable: break;
    }
    return on_unprovable(asked);
}

link_login::step link_login::on_keys(const result<protocol::scram_client_keys>& keys)
{
    if (!keys) return fail("could not derive SCRAM keys: " + keys.error().message());
    if (const auto failure = proof_.on_keys(*keys, answer_)) return fail(failure.message());
    return step::answer;
}

/// In Pgpool-II's words, where it has some.
link_login::step link_login::on_unprovable(const protocol::authentication_message& asked)
{
    outcome_.what = opening::outcome::challenged;
    outcome_.asked = challenge_of(asked);
    outcome_.error.sqlstate = "28000";
    if (!outcome_.asked) {
        outcome_.error.message =
            fmt::format("authentication method {} requested by server {} is not supported",
                        asked.code, link_.node());
        return step::failed;
    }
    const auto* const method = *outcome_.asked == challenge::scram ? "SCRAM"
                               : *outcome_.asked == challenge::md5 ? "md5"
                                                                   : "a clear text password";
    outcome_.error.message = fmt::format("failed to authenticate with backend using {}", method);
    outcome_.error.detail =
        fmt::format("valid password not found for user \"{}\" and server {}", user_, link_.node());
    return step::failed;
}

}  // namespace pgtorii::core
