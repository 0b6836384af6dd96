// Serves the PgBouncer-style admin console, a database that no server has. It passes commands to
// the admin side, and accepts only simple queries, as PgBouncer does.

#include "core/session/console_client.hpp"

#include "core/runtime/awaited_value.hpp"
#include "core/session/worker/session_home.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <fmt/format.h>

#include <string>

namespace pgtorii::core {

using runtime::task;

namespace {

/// No valid command is longer.
constexpr std::size_t command_bytes_max = 4096;

/// Runs a command on the control thread, and appends its result to the worker's reply buffer.
task<> answer_console(client& asker, std::string text)
{
    asker.wants_cancel = false;
    asker.take_settings();  // a reload may have changed admin_users
    runtime::awaited_value<std::string> answer{asker.home.loop, asker.events, event_login};
    asker.home.services.ask_console(
        {.text = std::move(text),
         .user = std::string{asker.user()},
         .client = fmt::format("host={} port={}", asker.peer_name(), asker.peer_port),
         .may_act = asker.settings->admin_users.contains(std::string{asker.user()}),
         .is_wanted = answer.is_wanted()},
        answer.deliver());
    while (!answer.is_there() && !asker.is_over() && !asker.wants_cancel) {
        asker.note(co_await asker.wait());
        asker.flush();
    }
    if (answer.is_there()) {
        const auto bytes = answer.take();
        asker.home.replies.raw(std::as_bytes(std::span{bytes}));
    } else if (!asker.is_over()) {
        asker.home.replies.error_response(
            {.sqlstate = "57014", .message = "canceling statement due to user request"});
    }
}

}  // namespace

task<> serve_console(client& asker)
{
    bool skips = false;  // after an error, messages are skipped up to the next Sync
    while (!asker.is_over() && !asker.is_finishing) {
        const auto present = asker.input.bytes();
        const auto header = protocol::peek_header(present);
        if (header &&
            (protocol::check_client_header(*header) || header->total() > command_bytes_max)) {
            asker.send_fatal({.sqlstate = "08P01", .message = "invalid message length"});
            co_return;
        }
        if (!header || present.size() < header->total()) {
            const auto wanted = header ? header->total() : present.size() + 1;
            if (asker.socket.is_readable() && asker.read(wanted) &&
                asker.input.size() > present.size())
                continue;
            asker.note(co_await asker.wait());
            asker.flush();
            continue;
        }
        const char type = header->type;
        const auto body = present.first(header->total()).subspan(protocol::frame_header::size);
        std::string text{protocol::as_text(body)};
        text.resize(std::min(text.find('\0'), text.size()));
        asker.input.consume(header->total());
        if (type == 'X') co_return;
        if (type == 'Q') {
            co_await answer_console(asker, std::move(text));
        } else if (type != 'S' && type != 'H' && !std::exchange(skips, true)) {
            asker.home.replies.error_response(
                {.sqlstate = "0A000",
                 .message = "extended query protocol not supported by admin console"});
        }
        if (type == 'Q' || type == 'S') {
            skips = false;
            asker.home.replies.ready_for_query('I');
        }
        asker.send_replies();
    }
    if (!asker.is_gone) {
        asker.send_fatal({.sqlstate = "57P01",
                          .message = "terminating connection due to administrator command"});
    }
}

}  // namespace pgtorii::core
