#include "core/session/local/extended_commands.hpp"

#include "core/prepared/command_portal.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/local/local_answers.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/router.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Limits the open portals of SHOW POOL_* and similar commands, because each may hold a list of all
/// sessions.
constexpr std::size_t command_portal_count_max = 16;

command_error message_error(const char* sqlstate, std::string message)
{
    return protocol::pg_error{.sqlstate = sqlstate, .message = std::move(message)};
}

bool is_transaction_failed(const transaction& transaction, const session_work& work)
{
    return transaction.status() == 'E' &&
           !(transaction.is_in_request() && work.progress.may_end_failed_state);
}

bool has_second_statement(std::string_view sql)
{
    routing::lexer tokens{sql};
    bool has_begun = false;
    bool has_ended = false;
    for (auto next = tokens.next(); next.kind != routing::token_kind::end; next = tokens.next()) {
        if (next.text == ";")
            has_ended = has_begun;
        else if (has_ended)
            return true;
        else
            has_begun = true;
    }
    return false;
}

command_error parse_command(session_state& session, const request_message& item)
{
    const auto& statement = item.statement;
    if (item.extra().conflict) {
        return message_error(
            "42P05", fmt::format("prepared statement \"{}\" already exists", statement->name));
    }
    protocol::message_buffer description;
    if (auto error = describe_command(session, description)) return error;
    session.work().names.make(statement);
    session.record.prepared.add(statement);
    session.home().replies.parse_complete();
    return std::nullopt;
}

command_error bind_command(session_state& session, const request_message& item)
{
    auto& portals = session.work().portals;
    if (!item.name.empty() && portals.find(item.name))
        return message_error("42P03", fmt::format("cursor \"{}\" already exists", item.name));
    if (!item.name.empty() && portals.named_command_count() >= command_portal_count_max) {
        return message_error(
            "54000", fmt::format("cannot have more than {} open portals for pgtorii commands",
                                 command_portal_count_max));
    }
    const auto bind = protocol::read_bind(
        session.client.input.bytes().first(item.total).subspan(protocol::frame_header::size));
    if (!bind) return message_error("08P01", "invalid message format");
    const auto& statement = *item.statement;
    // EXPLAIN (ROUTE) ignores the parameters of its statement.
    if (!statement.infers_types && bind->parameter_count != statement.declared_types.size()) {
        return message_error(
            "08P01",
            fmt::format(
                "bind message supplies {} parameters, but prepared statement \"{}\" requires {}",
                bind->parameter_count, statement.name, statement.declared_types.size()));
    }
    protocol::message_buffer description;
    if (auto error = describe_command(session, description)) return error;
    auto opened = std::make_shared<command_portal>(description.bytes());
    if (auto error = opened->set_formats(protocol::read_result_formats(*bind))) return error;
    portals.open_command(item.name, item.statement, std::move(opened));
    session.home().replies.bind_complete();
    return std::nullopt;
}

command_error answer_command_describe(session_state& session, const request_message& item)
{
    auto& out = session.home().replies;
    if (item.names_portal) {
        session.work().portals.find(item.name)->command->describe(out);
        return std::nullopt;
    }
    protocol::message_buffer description;
    if (auto error = describe_command(session, description)) return error;
    auto types = item.statement->declared_types;
    std::ranges::replace(types, 0U, protocol::text_type_oid);
    out.parameter_description(types);
    command_portal{description.bytes()}.describe(out);
    return std::nullopt;
}

/// Waits for the catalog facts of the statement in EXPLAIN (ROUTE). A simple Query does this while
/// it is routed.
task<> look_up_explained(session_state& session)
{
    auto& work = session.work();
    const auto& command = work.request.facts->first();
    const auto until = session.now() + session.client.settings->catalog_wait_timeout;
    while (!session.client.is_over() && !session.client.wants_cancel) {
        (void)decide_route(session, command.inner, command.value, false);
        const auto question = std::exchange(work.request.question, nullptr);
        if (!question || !co_await wait_for_facts(session, question, until)) break;
    }
}

task<command_error> run_command(session_state& session, protocol::message_buffer& replies)
{
    if (session.work().request.facts->first().inner) co_await look_up_explained(session);
    census snapshot;
    if (auto error = co_await collect_for_command(session, snapshot)) co_return error;
    co_return run_local_command(session, snapshot, replies);
}

task<command_error> execute_command(session_state& session, const request_message& item)
{
    auto& client = session.client;
    const auto opened = session.work().portals.find(item.name)->command;
    if (opened->has_run() && !opened->returns_rows())
        co_return message_error("55000", fmt::format("portal \"{}\" cannot be run", item.name));
    if (!opened->has_run()) {
        if (client.settings->log_statement) client.log_statement(item.statement->text);
        protocol::message_buffer replies;
        if (auto error = co_await run_command(session, replies)) co_return error;
        opened->set_result(replies.take());
    }
    opened->fetch(item.max_rows, session.home().replies);
    co_return std::nullopt;
}

task<command_error> answer_command_message(session_state& session, const request_message& item)
{
    auto& work = session.work();
    if (item.type == 'H') co_return std::nullopt;
    if (item.type == 'C') {
        close_locally(session, item);
        co_return std::nullopt;
    }
    // PostgreSQL makes these checks before it tests for a failed transaction.
    if (!item.statement) {
        co_return message_error("26000", fmt::format("prepared statement \"{}\" does not exist",
                                                     item.extra().unknown_name));
    }
    if (item.type == 'P' && item.name_bytes == 0) session.record.prepared.remove(std::string{});
    if (item.type == 'P' && has_second_statement(item.statement->text))
        co_return message_error("42601",
                                "cannot insert multiple commands into a prepared statement");
    if (is_transaction_failed(session.transaction, work)) co_return failed_transaction_error();
    work.request.facts = item.facts();
    switch (item.type) {
    case 'P': co_return parse_command(session, item);
    case 'B': co_return bind_command(session, item);
    case 'D': co_return answer_command_describe(session, item);
    default: co_return co_await execute_command(session, item);
    }
}

}  // namespace

task<bool> answer_command_messages(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    bool must_pause = false;
    for (auto left = framing.bytes; left > 0;) {
        request_message item;
        decode_message(session, *protocol::peek_header(client.input.bytes()), 0, item);
        const bool needs_no_server =
            item.type == 'H' || is_for_command(session.work(), item) ||
            (item.type == 'C' && !item.is_broken && !session.transaction.is_open());
        // The callers wait until the client has taken its replies, which bounds the output.
        if (!needs_no_server || (must_pause && item.type != 'H' && item.type != 'C')) break;
        client.log_input(item.total);
        const auto error = co_await answer_command_message(session, item);
        client.send_replies();
        client.input.consume(item.total);
        left -= item.total;
        if (error) client.refuse(*error);
        client.send_refusal();
        if (item.type == 'P' && refuses_statements(client, session.record)) client.is_ending = true;
        must_pause |= item.type == 'E' || !client.output.is_empty();
        co_await yield_to_other_sessions(client);
        if (error || client.is_over()) co_return false;
    }
    co_return true;
}

task<bool> answer_command_query(session_state& session)
{
    auto& client = session.client;
    const auto length = protocol::peek_header(client.unread())->total();
    client.log_input(length);
    analyze(client, session.work(), *whole_query_text(client.unread()));
    drop_unnamed_objects(session.record, session.work());
    protocol::message_buffer replies;
    command_error error = failed_transaction_error();
    if (!is_transaction_failed(session.transaction, session.work()))
        error = co_await run_command(session, replies);
    client.send(replies.bytes());
    if (error) client.refuse(*error);
    client.send_refusal();
    client.input.consume(length);
    client.input.prepend(protocol::message_buffer{}.sync().bytes());
    co_return !error;
}

task<request_outcome> answer_leading_command(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    if (!co_await answer_command_messages(session, framing)) {
        if (!client.is_over()) co_await fail_after_local_error(session);
        session.stream.drop_until_sync();
        co_return unless_session_ended(session, request_outcome::refused);
    }
    const auto next = protocol::peek_header(client.input.bytes());
    if (!next || next->type != 'S' || next->total() != protocol::frame_header::size)
        co_return request_outcome::pending;
    client.log_input(next->total());
    client.input.consume(next->total());
    send_ready(session);
    co_return request_outcome::answered_locally;
}

}  // namespace pgtorii::core
