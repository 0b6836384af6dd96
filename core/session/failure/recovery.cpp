#include "core/session/failure/recovery.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/replies/reply_effects.hpp"
#include "core/session/request/pipeline.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;
using runtime::task;

namespace {

/// Clears all state of a transaction that no longer exists on the primary.
void forget_transaction(session_state& session)
{
    session.record.tracker.lost_transaction();
    session.record.settings.rolled_back();
    session.client.roll_back_parameters();
    session.work().portals.close_all();
    for (const auto& each : session.checkout.connections) {
        if (each->residue.has(residue::read_transaction))
            roll_back_on_standby(session.worker(), *each);
    }
    session.transaction.forget();
    session.writes.forget();
    session.writes.release_cache();
    if (!session.pinning.is_permanent()) session.pinning.unpin();
}

/// Aborts the transaction on the primary after it has failed on a standby. The primary then rejects
/// further statements and answers COMMIT with ROLLBACK, so a transaction that the client saw fail
/// cannot commit.
task<bool> fail_transaction(session_state& session)
{
    auto* const primary = session.checkout.main_connection();
    if (!primary) co_return true;
    if (session.work().progress.take_failure_on_main() && session.transaction.status() == 'I') {
        // The error was already provoked before the Sync. ReadyForQuery shows whether the request
        // had a BEGIN.
        (void)co_await finish_internal(session, *primary);
        co_return !primary->is_broken();
    }
    if (session.transaction.is_deferred() && !co_await replay_transaction(session, *primary)) {
        primary->residue.add(residue::broken);
        co_return false;
    }
    co_return co_await provoke_error(session, *primary, "a read on a standby has failed") &&
        primary->transport.is_open();
}

/// Returns true if the client has received all replies and expects none, so that an error would be
/// unsolicited.
bool is_answered_already(const session_state& session, const server_connection& server)
{
    return session.work().progress.is_open_ended() && session.stream.streaming_bytes() == 0 &&
           !server.ledger.is_copying_in() && server.ledger.is_settled() &&
           session.client.input.bytes().empty() && !session.client.socket.is_readable();
}

/// Returns the current statement if it is alone in its text and only ends a transaction, or null.
const routing::statement_facts* transaction_end_of_query(const session_work& work)
{
    const auto& facts = work.request.facts;
    if (!facts || !facts->is_parsed || facts->is_multi()) return nullptr;
    const auto& first = facts->first();
    return ends_transaction(first) && !first.chain ? &first : nullptr;
}

/// Sends the client the result of a request whose connection is lost, without ReadyForQuery.
void end_lost_request(session_state& session, const loss_situation& situation,
                      const protocol::pg_error& error)
{
    auto& work = session.work();
    // An Execute before the Query may lack its result.
    const bool may_be_done = work.progress.is_query() && !work.progress.has_executed &&
                             loss_of(situation) == loss::rolled_back;
    const auto* const end = may_be_done ? transaction_end_of_query(work) : nullptr;
    if (end && end->kind == statement_kind::rollback)
        session.worker().replies.command_complete("ROLLBACK");
    else if (!work.progress.has_failed())
        session.client.add_error(error);
    session.client.send_replies();
    work.progress.fail();
    roll_back_open_segments(session);
}

/// Returns true if the request has a SET or the like. Later statements must not run without it.
bool is_changing_settings(const session_work& work)
{
    const auto changes = [](const routing::query_facts_ptr& facts) {
        return facts && std::ranges::any_of(facts->statements, changes_session);
    };
    if (work.progress.is_query()) return changes(work.request.facts);
    return work.request.has_message([&changes](const request_message& item) {
        return item.type == 'E' && item.statement && changes(item.facts());
    });
}

/// Discards the input that remains of the request, and ends the request.
void discard_rest_of_request(session_state& session)
{
    auto& work = session.work();
    session.stream.drop_rest();
    const bool has_rest = work.progress.stop_sending();
    if (has_rest && !work.progress.is_query()) return session.stream.drop_until_sync();
    send_ready(session);
}

task<bool> wait_until_gone(client& client, checkout& checkout, int node, clock::duration limit)
{
    const auto is_down = [&, node] {
        const auto& view = *client.cluster().view;
        return !view.is_valid(node) || checkout.rejects_connections(node) ||
               view.at(node).is_doubtful;
    };
    co_return co_await client.wait_until(is_down, {.limit = limit, .watches_view = true}) ==
        wait_result::done;
}

}  // namespace

task<bool> is_gone(client& client, checkout& checkout, int node)
{
    client.cluster().request_health_check(node);
    co_return co_await wait_until_gone(client, checkout, node, node_status_wait);
}

task<bool> is_gone_after_probe(client& client, checkout& checkout, int node)
{
    constexpr std::chrono::seconds limit{5};
    constexpr std::chrono::milliseconds poll_interval{20};
    const auto since = client.worker.loop.now();
    if (co_await is_gone(client, checkout, node)) co_return true;
    std::optional<bool> was_absent;
    while (!was_absent.has_value() && !client.is_over() &&
           client.worker.loop.now() - since < limit) {
        // Wait once more after the health check, because its result may not have reached this
        // thread yet.
        was_absent = client.cluster().was_absent(node, since);
        if (co_await wait_until_gone(client, checkout, node, poll_interval)) co_return true;
    }
    co_return was_absent.value_or(false);
}

loss_situation loss_between_requests(const session_state& session, bool is_main)
{
    return {.is_awaited = false,
            .is_main = is_main,
            .has_unmovable_state = has_unmovable_state(session),
            .in_transaction = session.transaction.status() != 'I'};
}

bool ends_for_new_primary(session_state& session, int node)
{
    const int former = session.pinning.state_node();
    if (former < 0 || node < 0 || node == former || node != session.checkout.main_node() ||
        !has_unmovable_state(session)) [[likely]]
        return false;
    session.client.end_session(
        {.sqlstate = "57P01",
         .message = "terminating connection because another server has become the primary",
         .detail = fmt::format(
             "Session state (temporary tables, LISTEN, prepared statements, advisory locks) was on "
             "server {}.",
             former)});
    return true;
}

void lose_transaction(session_state& session, std::optional<int> unreported)
{
    session.transaction.lose(unreported);
    forget_transaction(session);
}

void lose_idle_transaction(session_state& session, server_connection& server)
{
    const int node = server.node();
    const bool has_failed = server.ledger.is_skipping();  // the client has that error
    const bool moves = may_move_transaction(session) && !has_failed &&
                       !session.record.tracker.request_is_running();
    drop_connection(session, server);
    if (moves)
        displace_transaction(session, node);
    else
        lose_transaction(session, has_failed ? std::nullopt : std::optional{node});
}

task<bool> ensure_transaction_failed(session_state& session)
{
    // The primary has neither the transaction nor the settings that it would begin with, and needs
    // neither.
    if (const auto* const unused = session.checkout.main_connection();
        unused && session.transaction.is_deferred() &&
        lacks_settings(session.record, session.checkout, *unused)) {
        lose_transaction(session);
        (void)session.transaction.take_end();
        co_return true;
    }
    // The error undoes the transaction's settings in place of one of the client's own.
    session.work().internal.report_parameters(true);
    const bool has_failed = co_await fail_transaction(session);
    session.work().internal.report_parameters(false);
    if (has_failed) co_return true;
    auto* const primary = session.checkout.main_connection();
    if (session.client.is_over() || !primary || !primary->is_broken()) co_return false;
    if (has_unmovable_state(session)) {
        session.client.send_fatal(
            state_lost_error(session.checkout, session.pinning, primary->node()));
        co_return false;
    }
    if (session.transaction.status() == 'I') co_return false;
    drop_connection(session, *primary);
    lose_transaction(session);
    co_return true;
}

task<> fail_after_local_error(session_state& session)
{
    if (session.transaction.status() != 'T' || session.transaction.is_lost()) co_return;
    // The transaction must not move to the next primary as if nothing had failed.
    if (!session.checkout.main_connection()) co_return lose_transaction(session);
    if (co_await ensure_transaction_failed(session)) {
        if (!session.transaction.is_lost()) session.record.tracker.ready('E');
    } else {
        session.client.is_gone = true;  // the transaction's state is unknown, so disconnect
    }
}

task<bool> handle_connection_loss(session_state& session, server_connection& server)
{
    auto& work = session.work();
    auto& client = session.client;
    auto& tracker = session.record.tracker;
    auto& transaction = session.transaction;
    const int node = server.node();
    // Use the primary from the start of the request, because it may be marked as down by now.
    const int main = transaction.writing_node();
    const bool is_main = session.checkout.is_exclusive || node == main;
    const bool is_cut = server.input.is_forwarding();
    const bool was_joined = server.residue.has(residue::read_transaction) && !is_main;
    const bool is_open = is_main && tracker.request_is_open();
    const auto server_error = std::exchange(work.lost_error, nullptr);
    const bool is_conflict =
        server_error && !is_main &&
        classify_standby_error(server_error->sqlstate) == standby_error::conflict;
    if (is_conflict) remember_interrupted_fetch(client, session.record, work);
    const auto lost_at = session.now();
    session.writes.abandon(server);
    bool is_terminated_by_admin = false;
    if (!server_error) {
        session.cluster().request_health_check(node);
    } else if (is_main) {
        is_terminated_by_admin = !co_await is_gone_after_probe(client, session.checkout, node);
        if (client.is_over()) co_return false;
    }
    // The warning about a canceled wait for synchronous replication proves a commit, even of a
    // statement that was taken for a read.
    const bool has_committed =
        std::exchange(work.progress.commit_wait, {}).strongest() == commit_wait::sign::warning;
    loss_situation situation{.is_main = is_main,
                             .has_unmovable_state = has_unmovable_state(session),
                             .loses_setting = transaction.status() == 'I' && !is_open &&
                                              is_changing_settings(work),
                             .is_terminated_by_admin = is_terminated_by_admin,
                             .in_transaction = transaction.status() != 'I' || is_open,
                             .may_be_committed = has_committed || tracker.request_may_commit()};
    const bool ends = loss_of(situation) == loss::session_ends;
    // A FATAL error is also the answer to the queued requests.
    if (has_queued(work))
        situation.may_be_committed |=
            ends ? work.pipeline->has_writes() : is_open && work.pipeline->commits_block();
    // The last statement may have committed, and the session's later reads must see it.
    if (is_main && session.writes.may_exist()) {
        session.writes.publish();
        session.writes.forget();
    }
    const auto state_lost = state_lost_error(session.checkout, session.pinning, node);
    if (!ends && is_answered_already(session, server)) {
        // The loss of a transaction block is reported at the next statement. Work outside a block
        // has been rolled back, which must be reported before anything else runs.
        if (is_open || !tracker.request_is_running()) {
            work.progress.stop_sending();
            if (server.ledger.is_skipping()) session.stream.drop_until_sync();
            drop_marked_results(work);
            if (is_open) {
                lose_idle_transaction(session, server);
            } else {
                drop_connection(session, server);
                forget_transaction(session);
            }
            co_return true;
        }
        co_await client.wait_until(
            [&] { return client.is_gone || !is_answered_already(session, server); },
            {.ends_at = interruption::termination});
        if (client.is_over()) co_return false;
    }
    lost_commit lost{server, lost_at};
    drop_connection(session, server);
    if (is_cut) co_return false;  // an error cannot follow a partly forwarded message
    if (is_main && tracker.request_may_commit() && work.commit.is_enabled() &&
        !work.progress.has_failed()) {
        const auto found = co_await resolve_commit(session, std::move(lost));
        if (is_session_over(session)) co_return false;
        if (found.outcome == commit_outcome::committed) {
            forget_transaction(session);
            if (ends) client.send_fatal(server_error ? *server_error : state_lost);
            co_return !ends;
        }
        situation.in_transaction = true;
        situation.may_be_committed = found.outcome == commit_outcome::unknown;
        situation.why_unknown = found.reason;
    }
    send_marked_results(client, work);
    auto error = error_of_loss(situation, node);
    if (is_conflict) {
        error = rolled_back_error(node);
        error.detail += fmt::format(" The standby reported: {}.", server_error->message);
    }
    if (ends) {
        const bool is_doubtful = situation.may_be_committed &&
                                 (!is_terminated_by_admin || !situation.why_unknown.empty());
        client.send_fatal(is_doubtful ? error : server_error ? *server_error : state_lost);
        co_return false;
    }
    end_lost_request(session, situation, error);
    if (was_joined) {
        work.held.hold_for(held_replies::abort);
        if (work.progress.stop_sending()) session.stream.drop_until_sync();
        co_return true;
    }
    if (is_open)
        lose_transaction(session);
    else if (is_main)
        forget_transaction(session);
    discard_rest_of_request(session);
    co_return true;
}

const routing::statement_facts* transaction_end_of_request(const session_work& work)
{
    if (work.request.items.empty()) return transaction_end_of_query(work);
    if (work.request.count('E') != 1) return nullptr;
    const auto& text = work.request.find('E')->facts();
    const auto* const facts = text ? &text->first() : nullptr;
    return facts && ends_transaction(*facts) && !facts->chain ? facts : nullptr;
}

bool may_move_transaction(const session_state& session)
{
    const auto& work = session.work();
    const auto& tracker = session.record.tracker;
    if (!work.reads.is_replayable() || tracker.status() != 'T') return false;
    const auto level = tracker.traits().transaction_isolation;
    // The defaults of the role and the database are checked on the next primary, but this server's
    // own default must be checked here.
    const auto& nodes = session.cluster().view->nodes;
    const auto node = static_cast<std::size_t>(session.transaction.node());
    const bool may_be_read_committed = level == routing::isolation::read_committed ||
                                       (level == routing::isolation::unspecified &&
                                        node < nodes.size() && !nodes[node].has_strict_isolation);
    return may_be_read_committed && !tracker.modes().has_snapshot && !work.portals.has_named() &&
           !session.pinning.is_pinned() && !has_unmovable_state(session) &&
           !has_unknown_state(session.checkout, session.effects) &&
           session.record.settings.is_certain();
}

void drop_at_checkout(session_state& session, server_connection& server)
{
    if (session.transaction.status() != 'I' && !may_move_transaction(session))
        session.work().reads.forbid_replay();
    drop_connection(session, server);
}

void displace_transaction(session_state& session, int node)
{
    // One of the standbys may be the next primary.
    for (const auto& each : session.checkout.connections) {
        if (!each->residue.has(residue::read_transaction)) continue;
        roll_back_on_standby(session.worker(), *each);
        session.work().portals.lose({.node = each->node()});
    }
    session.work().reads.note_loss(node);
    session.transaction.displace();
    session.writes.forget();
}

void return_queued_to_input(client& client, session_work& work, server_connection& server)
{
    if (has_queued(work)) {
        server.residue.add(residue::lost);
        server.residue.add(residue::broken);
        const auto messages = work.pipeline->take_retryable();
        client.input.prepend(std::as_bytes(std::span{messages}));
    }
    if (!has_queued(work)) work.pipeline.reset();
}

void fail_queued(session_state& session)
{
    using enum request_effect;
    auto& client = session.client;
    auto& transaction = session.transaction;
    const auto lost = std::move(session.work().pipeline);
    std::string messages;  // skip_request() takes them from the input
    for (const auto& each : lost->queued()) messages += each.messages;
    client.input.prepend(std::as_bytes(std::span{messages}));
    client.batch_output();
    while (!lost->queued().empty()) {
        const bool commits_block = lost->commits_block();
        const auto& queued = lost->advance();
        // The rest of the block, which may not have been sent yet, must not run outside of it.
        if (queued.effect == begin && !transaction.is_lost()) lose_transaction(session);
        const bool is_in_block = transaction.is_lost();
        // A write has committed by itself if a cancel request has hit its BEGIN.
        const bool is_alone = !is_in_block || lost->was_canceled();
        const loss_situation situation{.is_main = true,
                                       .in_transaction = is_in_block,
                                       .may_be_committed = (is_in_block && commits_block) ||
                                                           (is_alone && queued.effect == write)};
        if (is_in_block && (queued.effect == commit || queued.effect == rollback))
            transaction.end_lost();
        client.send_error(error_of_loss(situation, lost->node()));
        skip_request(session, queued.framing());
        if (queued.request.replaces_unnamed()) drop_unnamed_objects(session.record, session.work());
    }
}

task<request_outcome> fail_request(session_state& session, const request_framing& framing)
{
    end_for_refused_query(session, framing);
    if (session.transaction.status() != 'I') session.client.send_refusal();
    if (!session.client.is_over()) co_await fail_after_local_error(session);
    co_return refuse_request(session, framing);
}

task<request_outcome> fail_if_canceled(session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    if (!client.is_over()) {
        if (!client.wants_cancel) co_return request_outcome::pending;
        client.log_input(framing.bytes);
        client.refuse({});
    }
    co_return co_await fail_request(session, framing);
}

task<> fail_segment(session_state& session, bool is_whole)
{
    const request_framing segment{
        .type = request_framing::kind::extended, .is_whole = is_whole, .has_end = false};
    end_for_refused_query(session, segment);
    // abandon_request() closes the connection that has this request's BEGIN, so that transaction is
    // lost.
    const bool has_begun =
        session.transaction.status() == 'I' && session.record.tracker.request_is_open();
    const bool is_idle = session.transaction.status() == 'I' && !has_begun;
    if (!is_idle) session.client.send_refusal();
    abandon_request(session);
    if (has_begun) lose_transaction(session);
    if (is_idle && !session.client.is_over())
        (void)answer_refusal(session, segment, session.client.unread());
    co_await fail_after_local_error(session);
}

}  // namespace pgtorii::core
