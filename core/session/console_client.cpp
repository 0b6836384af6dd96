#include "core/session/client_session.hpp"

#include "core/runtime/loop/awaited_value.hpp"
#include "core/session/startup/client_login.hpp"
#include "core/session/worker/worker_context.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <fmt/format.h>

#include <string>

// Serves the PgBouncer-style admin console, a database that no server has. It passes commands to
// the admin side, and accepts only simple queries, as PgBouncer does.

namespace pgtorii::core {

using runtime::task;

namespace {

/// No valid command is longer.
constexpr std::size_t command_bytes_max = 4096;

/// Runs a command on the control thread, and appends its result to the messages being built for the
/// client.
task<> answer_console(client& client, std::string text)
{
    client.wants_cancel = false;
    client.refresh_settings();  // a reload may have changed admin_users
    runtime::awaited_value<std::string> answer{client.worker.loop, client.events, event_login};
    client.worker.services.ask_console(
        {.text = std::move(text),
         .user = std::string{client.user()},
         .client = fmt::format("host={} port={}", client.peer_name(), client.peer_port),
         .is_admin = client.settings->admin_users.contains(std::string{client.user()}) ||
                     has_console_socket_login(client),
         .is_wanted = answer.is_wanted()},
        answer.deliver());
    co_await client.wait_until([&] { return answer.is_there(); },
                               {.ends_at = interruption::cancel});
    if (answer.is_there()) {
        const auto bytes = answer.take();
        client.worker.replies.raw(std::as_bytes(std::span{bytes}));
    } else if (!client.is_over()) {
        client.worker.replies.error_response(
            {.sqlstate = "57014", .message = "canceling statement due to user request"});
    }
}

}  // namespace

task<> serve_console(client& client)
{
    bool skips = false;  // after an error, messages are skipped up to the next Sync
    while (!client.is_over() && !client.is_finishing) {
        const auto buffered = client.input.bytes();
        const auto header = protocol::peek_header(buffered);
        if (header &&
            (protocol::check_client_header(*header) || header->total() > command_bytes_max)) {
            client.send_fatal({.sqlstate = "08P01", .message = "invalid message length"});
            co_return;
        }
        if (!header || buffered.size() < header->total()) {
            const auto wanted = header ? header->total() : buffered.size() + 1;
            if (client.socket.is_readable() && client.read(wanted) &&
                client.input.size() > buffered.size())
                continue;
            client.note(co_await client.next_events());
            client.flush();
            continue;
        }
        const char type = header->type;
        const auto body = buffered.first(header->total()).subspan(protocol::frame_header::size);
        std::string text{protocol::as_text(body)};
        text.resize(std::min(text.find('\0'), text.size()));
        client.input.consume(header->total());
        if (type == 'X') co_return;
        if (type == 'Q') {
            co_await answer_console(client, std::move(text));
            if (client.worker.replies.is_empty()) break;  // the session has ended first
        } else if (type != 'S' && type != 'H' && !std::exchange(skips, true)) {
            client.worker.replies.error_response(
                {.sqlstate = "0A000",
                 .message = "extended query protocol not supported by admin console"});
        }
        if (type == 'Q' || type == 'S') {
            skips = false;
            client.worker.replies.ready_for_query('I');
        }
        client.send_replies();
    }
    if (!client.is_gone) {
        client.send_fatal({.sqlstate = "57P01",
                           .message = "terminating connection due to administrator command"});
    }
}

}  // namespace pgtorii::core
