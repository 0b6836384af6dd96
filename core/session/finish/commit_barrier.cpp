#include "core/session/finish/commit_barrier.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/canceled_waits.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::chrono::seconds barrier_timeout{1};
/// The longer wait for synchronous standbys if nothing suggests that the commit was canceled: they
/// may just be slow.
constexpr std::chrono::seconds slow_barrier_timeout{10};

/// A transaction whose confirmation by the standbys also confirms all earlier commits. It must
/// write WAL, or it would not wait for them.
constexpr std::string_view barrier_sql =
    "SET LOCAL client_min_messages = warning; "
    "SELECT pg_catalog.set_config('synchronous_commit', 'on', true) WHERE "
    "pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) 'remote_apply'; "
    "SELECT pg_catalog.pg_logical_emit_message(true, 'pgtorii', '')";

constexpr std::string_view hides_warning_sql =
    "SELECT pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error' AND "
    "pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.<>) ALL ('{off,local}')";

/// The client's transaction after COMMIT AND CHAIN must stay unused, so chain a new one.
std::string as_transaction(std::string_view sql, const server_link& link)
{
    return std::string{sql} + (link.status == 'I' ? "" : "; COMMIT AND CHAIN");
}

task<bool> run_barrier(session_state& session, server_link& link, std::chrono::seconds limit)
{
    auto& client = session.client;

    co_await session.checkout.wait_for_cancels(link, interruption::termination);

    send_internal_query(session.home(), link, as_transaction(barrier_sql, link));
    runtime::deadline pause{client.events, event_pause};
    client.home.loop.arm(pause, limit);
    const auto cancel_if_due = [&] {
        // Closing the connection would leave the server process waiting.
        if (std::exchange(client.wants_cancel, false) || pause.has_passed()) {
            if (link.cancels_under_way == 0) session.checkout.cancel(link);
            client.home.loop.arm(pause, barrier_timeout);
        }
        return false;
    };
    const auto result =
        co_await collect_result(session, link, interruption::termination, cancel_if_due);
    co_return result && !result.was_wait_canceled;
}

task<bool> is_commit_confirmed(session_state& session, server_link* link)
{
    auto& work = session.work();
    const bool is_only_slow = work.progress.commit_wait.strongest() == commit_wait::sign::slow;
    if (!link || session.client.is_over()) co_return is_only_slow;
    if (!is_only_slow) co_return co_await run_barrier(session, *link, barrier_timeout);
    const auto sql = as_transaction(hides_warning_sql, *link);
    const auto is_hidden = co_await run_internal(session, *link, sql, query_purpose::state_check);
    if (!is_hidden || is_hidden.value() != "t") co_return true;
    co_return co_await run_barrier(session, *link, slow_barrier_timeout);
}

}  // namespace

task<> confirm_commit(session_state& session, server_link* link)
{
    auto& work = session.work();
    auto& client = session.client;
    if (client.has_sent_fatal && client.is_over()) co_return;
    if (link && (link != session.checkout.main_connection() || !link->ledger.is_idle()))
        link = nullptr;
    const char status = link ? link->status : 'I';
    const bool is_confirmed = co_await is_commit_confirmed(session, link);
    // The loss is handled later, like that of an idle connection.
    if (link && (!link->ledger.is_idle() || link->status != status)) {
        link->residue.add(residue::lost);
        link->residue.add(residue::broken);
    }
    if (client.is_over() ||
        (!is_confirmed && (!link || work.progress.commit_wait.has_later_replies()))) {
        // A FATAL error of the server may be among the held replies.
        client.has_sent_fatal = false;
        if (!client.is_gone) end_unconfirmed(client, work);
        co_return;
    }
    work.progress.commit_wait = {};
    if (!is_confirmed) {
        const auto error = unconfirmed_commit_error();
        client.write_log(config::message_level::log, {.message = error.message});
        client.note_error(error.sqlstate);
        work.held.replace(with_error_for_completion(work.held.replies(), error));
    }
    work.held.end_hold(held_replies::barrier);
    flush_held_replies(client, work);
}

}  // namespace pgtorii::core
