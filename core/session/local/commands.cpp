#include "core/session/local/local.hpp"

#include "core/prepared/command_portal.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/route.hpp"
#include "core/session/worker/session_census.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;
using routing::target;
using runtime::task;

namespace {

/// Runs a command in the admin module. PGPOOL SET takes effect from the next statement on, even if
/// the transaction is rolled back.
std::optional<protocol::pg_error> run_admin_command(client& client, const checkout& checkout,
                                                    const session_work& work,
                                                    protocol::message_buffer& out,
                                                    const census* snapshot)
{
    auto& worker = client.worker;
    const auto& statement = work.request.facts->first();
    const bool is_change = statement.kind == statement_kind::pgpool_set ||
                           statement.kind == statement_kind::pgpool_reset;
    if (is_change && !client.changed) client.changed = std::make_unique<own_settings>();
    config::session_changes none;
    const auto configured = client.configured_settings();
    const local_commands::question request{
        .statement = statement,
        .settings = *client.settings,
        .configured = *configured,
        .changes = client.changed ? client.changed->changes : none,
        .view = client.cluster().view,
        .balanced_node = checkout.balanced_node,
        .everybody = snapshot,
        .cache = client.cluster().cache,
        .user = client.pool->user,
        .database = client.pool->database,
        .login_user = client.login_user(),
        .is_superuser = client.is_superuser && client.pool->login.can_be_superuser(),
        .reset_queries = [&worker] { reset_query_statistics(worker.services); }};
    auto refused = worker.services.commands.answer(request, out);
    if (!is_change) return refused;
    if (client.changed->changes.empty()) {
        client.changed.reset();
    } else if (!refused) {
        client.changed->refresh(configured, true);
    }
    client.refresh_settings();  // new idle limits apply at once
    return refused;
}

/// Waits briefly until the status of all nodes is certain. Scripts stop a server and query its
/// status at once; in Pgpool-II the querying session has detected the failure itself.
task<> wait_for_node_status(client& client)
{
    for (const auto& node : client.cluster().view->nodes) {
        if (node.is_doubtful) client.cluster().request_health_check(node.id);
    }
    co_await client.wait_until([&] { return client.cluster().view->is_settled(); },
                               {.limit = node_status_wait, .watches_view = true});
}

/// Lets the worker's other sessions run: a pipeline of commands never waits for a server.
task<> yield_to_other_sessions(client& client)
{
    constexpr std::uint32_t interrupts = event_end | event_stop | event_finish | event_cancel;
    client.events.yield(0);
    const auto events = co_await client.next_events();
    client.note(events & interrupts);
    client.events.raise(events & ~interrupts);  // for the session's next wait
}

/// Waits for what the command reports: the status of the nodes, and the sessions of all workers.
/// Returns an error if the wait was canceled or has timed out.
task<command_error> collect_for_command(session_state& session, census& snapshot)
{
    auto& client = session.client;
    auto& worker = session.worker();
    const auto& services = worker.services;
    const auto& command = session.work().request.facts->first();
    if (command.kind == statement_kind::pool_show && !session.cluster().view->is_settled())
        co_await wait_for_node_status(client);
    const auto scope = services.commands.census_for(command);
    if (scope == census_scope::none) co_return std::nullopt;

    const auto wake = [&services, requester = worker.loop.index(), id = client.id] {
        services.run_on(requester,
                        [id](worker_context& there) { there.wake(id, event_session_list); });
    };
    const auto collector = start_census(services, wake, scope);
    co_await client.wait_until([&] { return collector->is_complete(); },
                               {.ends_at = interruption::cancel, .limit = census_wait_limit});
    if (!collector->is_complete()) {
        co_return protocol::pg_error{.sqlstate = "58000",
                                     .message = "could not collect the session list"};
    }
    snapshot = {.sessions = collector->collect(),
                .parked = session.cluster().links.parked_links(),
                .link_count_max = session.cluster().links.link_count_max(),
                .queries = collector->collect_queries()};
    std::erase_if(snapshot.sessions, [&client](const session_facts& each) {
        return each.is_defined != client.is_defined() ||
               (each.is_defined && each.login_database != client.login_database());
    });
    co_return std::nullopt;
}

/// Appends replies that begin with the command's RowDescription, or nothing if it returns no rows.
/// The command takes no effect.
command_error describe_command(session_state& session, protocol::message_buffer& out)
{
    const auto kind = session.work().request.facts->first().kind;
    if (kind == statement_kind::explain_route) out.row_description({"QUERY PLAN"});
    if (kind != statement_kind::pool_show && kind != statement_kind::pgpool_show)
        return std::nullopt;
    return run_admin_command(session.client, session.checkout, session.work(), out, nullptr);
}

/// Runs the command, and appends its replies as for a Query, without ReadyForQuery.
command_error run_local_command(session_state& session, const census& snapshot,
                                protocol::message_buffer& out)
{
    const auto& command = session.work().request.facts->first();
    if (command.kind != statement_kind::explain_route) {
        // Choose the load balance node now, because Pgpool-II shows one from the start of the
        // session.
        if (session.checkout.balanced_node < 0)
            (void)resolve(session, {target::balanced, routing::reason::read_balanced});
        return run_admin_command(session.client, session.checkout, session.work(), out, &snapshot);
    }
    (void)describe_command(session, out);
    auto lines = explain_route(session);
    if (command.inner && session.cluster().cache)
        lines.push_back("Cache: " + explain_caching(session, command.inner, command.value));
    for (const auto& line : lines) out.data_row(std::span<const std::string>{&line, 1});
    out.command_complete("EXPLAIN");
    return std::nullopt;
}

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
    session.worker().replies.parse_complete();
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
    session.worker().replies.bind_complete();
    return std::nullopt;
}

command_error answer_command_describe(session_state& session, const request_message& item)
{
    auto& out = session.worker().replies;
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
    opened->fetch(item.max_rows, session.worker().replies);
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

void answer_locally(session_state& session, const request_framing& framing, const census& snapshot)
{
    auto& work = session.work();
    auto& out = session.worker().replies;
    if (framing.type == request_framing::kind::query) {
        drop_unnamed_objects(session.record, work);
        if (session.transaction.status() == 'E') {
            session.client.add_error(failed_transaction_error());
        } else if (work.request.facts->first().kind == statement_kind::deallocate) {
            session.record.prepared.remove(work.request.facts->first().name);
            close_everywhere(session.checkout, work.request.facts->first().name);
            out.command_complete("DEALLOCATE");
        } else if (const auto error = run_local_command(session, snapshot, out)) {
            session.client.add_error(*error);
        }
    } else {
        for (const auto& item : work.request.items) {
            if (item.type == 'C') close_locally(session, item);
        }
    }
    send_ready(session);
    session.client.input.consume(framing.bytes);
}

task<request_outcome> answer_command(session_state& session, const request_framing& framing)
{
    census snapshot;
    if (framing.type == request_framing::kind::query && session.transaction.status() != 'E') {
        if (session.work().request.facts->first().destination == routing::destination::local)
            co_await yield_to_other_sessions(session.client);
        if (const auto error = co_await collect_for_command(session, snapshot)) {
            session.client.refuse(*error);
            co_return co_await fail_request(session, framing);
        }
    }
    answer_locally(session, framing, snapshot);
    co_return unless_session_ended(session, request_outcome::answered_locally);
}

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
    // An empty Query leaves the primary's implicit block open, as any other would. If the version
    // is unknown, a Sync is the safe choice, because it commits.
    auto& progress = session.work().progress;
    const auto* const primary = session.checkout.main_connection();
    progress.hides_empty_query = !error && primary && primary->ledger.awaits_sync() &&
                                 primary->major_version != 0 && keeps_implicit_block(*primary) &&
                                 !progress.is_between_transactions(session.transaction.status());
    protocol::message_buffer end;
    client.input.prepend((progress.hides_empty_query ? end.query("") : end.sync()).bytes());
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
