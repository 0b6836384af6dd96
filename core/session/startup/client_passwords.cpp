// Reads a client's answers during authentication, and rejects failed logins.

#include "core/session/startup/client_login.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/login_errors.hpp"
#include "protocol/message.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// How long a client may take to answer a server's challenge while other clients wait for a pool
/// slot. Programs answer at once; psql disconnects, prompts its user, and reconnects.
constexpr std::chrono::seconds relay_timeout{1};

}  // namespace

task<> client_login::pause_login(clock::duration length)
{
    if (length.count() > 0) co_await client_.sleep(length, interruption::disconnection);
}

/// Rejects a login. `log_detail` appears only in the log. A wrong password is reported after
/// auth_delay.
task<> client_login::refuse_login(protocol::pg_error error, std::string log_detail)
{
    const auto detail =
        fmt::format("{}{}login from host={} port={}", log_detail, log_detail.empty() ? "" : "; ",
                    client_.peer_name(), client_.peer_port);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = detail, .sqlstate = error.sqlstate});
    if (error.sqlstate == protocol::sqlstate::invalid_password)
        co_await pause_login(client_.settings->auth_delay);
    client_.send_fatal(error);
}

/// Rejects a login without delay, after a protocol violation or a timeout.
void client_login::refuse_answer(const protocol::pg_error& error)
{
    const auto detail =
        fmt::format("login from host={} port={}", client_.peer_name(), client_.peer_port);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = detail, .sqlstate = error.sqlstate});
    client_.send_fatal(error);
}

/// Waits for the next event, such as a result from another thread. Returns false if the login has
/// ended.
task<bool> client_login::wait_for_login_step()
{
    client_.flush();
    if (!client_.is_over() && !client_.is_timed_out()) client_.note(co_await client_.next_events());
    if (client_.is_timed_out() && !client_.is_over())
        client_.send_fatal(protocol::authentication_late());
    co_return !client_.is_over() && !client_.is_timed_out();
}

/// Waits until the client's response is buffered. Returns its length, or zero if the login has
/// ended.
task<std::size_t> client_login::await_answer(bool wants_sasl)
{
    runtime::deadline response_deadline{client_.events, event_pause};
    if (checkout_.has_primary_slot()) home_.loop.arm(response_deadline, relay_timeout);
    for (;;) {
        const auto buffered = client_.input.bytes();
        const auto header = protocol::peek_header(buffered);
        if (header && header->type != 'p') {
            refuse_answer(protocol::unexpected_answer(wants_sasl, header->type));
            co_return 0;
        }
        if (header && protocol::check_client_header(*header)) {
            refuse_answer({.sqlstate = "08P01", .message = "invalid message length"});
            co_return 0;
        }
        if (header && buffered.size() >= header->total()) {
            wait_.end_step();
            co_return header->total();
        }
        const auto wanted = header ? header->total() : buffered.size() + 1;
        if (client_.socket.is_readable() && client_.read(wanted) &&
            client_.input.size() > buffered.size())
            continue;
        wait_.continue_step();
        if (!co_await wait_for_login_step()) co_return 0;
        if (checkout_.has_dead_connection()) {
            // The server that sent the challenge is down.
            client_.send_fatal(
                {.sqlstate = "57P03",
                 .message = fmt::format("server {} went down while it waited for the "
                                        "client's password",
                                        checkout_.links.back()->node())});
            co_return 0;
        }
        if (!response_deadline.has_passed()) continue;
        // A slow or malicious client must not keep a pool slot and a server connection from other
        // clients.
        if (checkout_.has_waiting_clients() || client_.cluster().links.has_strangers()) {
            refuse_answer(protocol::authentication_late());
            co_return 0;
        }
        home_.loop.arm(response_deadline, relay_timeout);
    }
}

/// Returns the body of the client's response and wipes it from the buffer. Returns nullopt if the
/// login has ended.
task<std::optional<config::secret>> client_login::read_answer(bool wants_sasl)
{
    has_requested_password_ = true;
    const auto total = co_await await_answer(wants_sasl);
    if (total == 0) co_return std::nullopt;
    const auto message = client_.input.bytes().first(total);
    config::secret body{protocol::as_text(message.subspan(protocol::frame_header::size))};
    ::explicit_bzero(message.data(), message.size());
    client_.input.consume(total);
    co_return body;
}

/// Asks for the password in clear text. Returns null if the login has ended.
task<credential_ptr> client_login::ask_for_password()
{
    home_.replies.authentication_cleartext_password();
    client_.send_replies();
    const auto body = co_await read_answer(false);
    if (!body) co_return nullptr;
    const auto password = protocol::read_password(std::as_bytes(std::span{body->view()}));
    if (!password) {
        refuse_answer(protocol::malformed_answer(false));
        co_return nullptr;
    }
    if (password->empty()) {
        co_await refuse_login(protocol::empty_password(), {});
        co_return nullptr;
    }
    co_return credential::of_password(*password);
}

}  // namespace pgtorii::core
