#include "core/session/checkout/check_out.hpp"

#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/route/route.hpp"

#include <algorithm>

// Handles a transaction that has lost its server and that the client has not ended.

namespace pgtorii::core {

using routing::statement_kind;
using runtime::task;

namespace {

/// Returns true if the request commits and has further statements. It must then fail as a whole,
/// because an error cannot be inserted between the server's replies.
bool continues_after_commit(const session_work& work)
{
    if (work.request.items.empty()) {
        const auto& facts = work.request.facts;
        return facts && facts->is_multi() && std::ranges::any_of(facts->statements, commits);
    }
    const auto end = std::ranges::find_if(work.request.items, [](const request_message& each) {
        return each.type == 'E' && each.facts() && commits(each.facts()->first());
    });
    return end != work.request.items.end() &&
           std::any_of(end + 1, work.request.items.end(),
                       [](auto& each) { return each.type != 'S' && each.type != 'H'; });
}

/// Returns the statement that a server would meet first, or null.
const routing::statement_facts* first_statement_of(const session_work& work,
                                                   const request_framing& framing)
{
    if (framing.type == request_framing::kind::query) return &work.request.facts->first();
    const auto first = std::ranges::find_if(
        work.request.items, [](const request_message& item) { return item.type != 'C'; });
    const bool is_known = first != work.request.items.end() && first->facts();
    return is_known ? &first->facts()->first() : nullptr;
}

/// Returns true if a server would answer the statement with 25P02 in a failed transaction.
bool is_ignored_after_failure(const routing::statement_facts& statement)
{
    return statement.kind != statement_kind::unparsed && statement.kind != statement_kind::empty &&
           !ends_failed_state(statement) && statement.destination != routing::destination::local;
}

/// Answers the Close messages that a request begins with, and leaves the rest as the request.
/// pgjdbc puts them in front of its ROLLBACK, which must not need a connection.
void answer_leading_closes(session_state& session, request_framing& framing)
{
    auto& client = session.client;
    std::size_t bytes = 0;
    for (const auto& item : session.work().request.items) {
        if (item.type != 'C' || item.is_broken) break;
        close_locally(session, item);
        bytes += item.total;
    }
    if (bytes == 0) return;
    client.log_input(bytes);
    client.send_replies();
    client.input.consume(bytes);
    framing.bytes -= bytes;
    if (framing.bytes > 0) (void)analyze_and_route(session, framing);
}

/// Answers a request that ends a lost transaction, or can only get an error. Returns false for
/// other requests.
bool answer_without_server(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    auto& transaction = session.transaction;
    auto& work = session.work();

    const auto statement = sole_statement_of(client.unread(), work, framing);
    const auto* const end =
        statement && !statement->has_parameters ? transaction_end_of_request(work) : nullptr;
    const bool is_rollback = end && end->kind == statement_kind::rollback;
    const auto* const first = first_statement_of(work, framing);
    const bool reports_refusal = client.has_refusal() && !(first && ends_transaction(*first));
    // A COMMIT must get an error, or the client could assume that it has succeeded.
    const bool must_report =
        transaction.has_unreported_loss() &&
        (reports_refusal || (end && !is_rollback) || continues_after_commit(work));
    const bool is_ignored = transaction.status() == 'E' && first &&
                            is_ignored_after_failure(*first) &&
                            (work.request.items.empty() || work.request.items.front().type == 'P' ||
                             work.request.items.front().type == 'B');
    if (!end && !must_report && !is_ignored) return false;

    client.log_input(framing.bytes);
    const auto lost = transaction.take_unreported_loss();
    const auto error = lost ? take_loss_error(client, *lost) : failed_transaction_error();
    if (is_ignored || must_report)
        client.add_error(error);
    else
        add_completion(session, "ROLLBACK");
    if (end) transaction.end_lost();
    client.send_replies();
    skip_request(session, framing);
    return true;
}

/// Reports the loss of a transaction that has been replaced already, if the request is a Query that
/// would go on after its COMMIT. Returns true if the request has been answered.
bool refuse_work_after_commit(session_state& session, request_framing& framing)
{
    auto& client = session.client;
    if (framing.type != request_framing::kind::query) return false;
    (void)analyze_and_route(session, framing);
    if (!continues_after_commit(session.work())) return false;
    const auto lost = session.transaction.take_unreported_loss();
    if (!lost) return false;
    client.log_input(framing.bytes);
    client.send_error(take_loss_error(client, *lost));
    skip_request(session, framing);
    return true;
}

/// Opens a failed transaction on the current primary, so that PostgreSQL gives the proper answers.
/// Returns true if the request may go there, and false if it has been answered.
task<bool> replace_lost_transaction(session_state& session, request_framing& framing)
{
    auto& client = session.client;
    auto& transaction = session.transaction;
    const bool needs_no_server =
        analyze_and_route(session, framing).choice.target == routing::target::local;
    if (needs_no_server && framing.type == request_framing::kind::extended &&
        (client.has_refusal() || session.stream.has_inserted_sync()))
        co_return true;
    if (framing.type == request_framing::kind::extended && framing.is_whole && framing.bytes > 0) {
        answer_leading_closes(session, framing);
        if (framing.bytes == 0) co_return false;
    }
    if (answer_without_server(session, framing)) co_return false;
    const auto unreported = transaction.begin_replacement();
    auto route = resolve(session, {routing::target::primary, routing::reason::transaction_failed});
    auto* const server = co_await check_out_connection(session, route);
    bool is_replaced = false;
    if (server && !client.is_over())
        is_replaced = co_await begin_failed_transaction(
            session, *server, "the server that had this transaction was lost", true);
    if (client.is_over()) co_return false;
    if (is_replaced) {
        session.record.tracker.replaced_transaction();
        transaction.end_replacement(server->node(), unreported);
        co_return true;
    }
    transaction.end_replacement({}, {});
    if (server) {
        drop_connection(session, *server);
        client.send_error(rolled_back_error(route.node));
    }
    client.send_refusal();
    skip_request(session, framing);
    co_return false;
}

/// Moves a read-only transaction that has lost its server to the primary, before a request is
/// routed. For a ROLLBACK, gives it up instead. Returns false if the request has been answered.
task<bool> move_before_request(session_state& session, request_framing& framing)
{
    (void)analyze_and_route(session, framing);
    const auto* const end = framing.is_whole ? transaction_end_of_request(session.work()) : nullptr;
    if (end && end->kind == routing::statement_kind::rollback) {
        lose_transaction(session, session.work().reads.lost_node());
        co_return true;
    }
    if (co_await move_transaction(session)) co_return true;
    session.client.send_refusal();
    if (!session.client.is_over()) skip_request(session, framing);
    co_return false;
}

}  // namespace

task<request_outcome> hold_request(session_state& session, request_framing& framing)
{
    if (session.transaction.status() == 'I' && session.checkout.is_blocked_by_pause()) {
        co_await session.checkout.wait_for_resume();
        if (session.client.wants_cancel) (void)analyze_and_route(session, framing);
        const auto outcome = co_await fail_if_canceled(session, framing);
        if (outcome != request_outcome::pending) co_return outcome;
    }
    if (session.transaction.is_displaced() && !co_await move_before_request(session, framing))
        co_return unless_session_ended(session, request_outcome::refused);
    if (session.transaction.is_lost()) {
        if (co_await replace_lost_transaction(session, framing)) co_return request_outcome::pending;
    } else if (!session.transaction.has_unreported_loss() ||
               !refuse_work_after_commit(session, framing)) {
        co_return request_outcome::pending;
    }
    co_return unless_session_ended(session, request_outcome::refused);
}

}  // namespace pgtorii::core
