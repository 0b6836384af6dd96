#include "core/session/finish/signal_wait.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/worker/session_census.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

constexpr std::chrono::seconds signal_wait_limit{5};
constexpr std::chrono::milliseconds signal_poll_interval{2};

/// Ends a server process of a terminated session, which no other session can get any more. The
/// session itself can only send a cancel request, which a function may catch.
task<> terminate_process(session_state& session, server_link& link, std::uint32_t pid,
                         std::chrono::milliseconds timeout)
{
    const auto sql = fmt::format(
        "SELECT pg_catalog.pg_terminate_backend(pid{}) FROM pg_catalog.pg_stat_get_activity({})",
        timeout.count() > 0 ? fmt::format(", {}", timeout.count()) : "", pid);
    (void)co_await run_internal(session, link, sql);
}

task<> wait_for_signal(session_state& session, server_link* link, session_ids::sent_signal sent,
                       const runtime::deadline& limit)
{
    auto& client = session.client;
    const auto& signal = sent.signal;
    for (;;) {
        co_await client.wait_until([&] { return sent.receipt->is_answered || limit.has_passed(); });
        if (client.is_over() || limit.has_passed() || !sent.receipt->is_answered) break;
        const auto& target = sent.receipt->session;
        if (!target || (!signal.terminates && !target->is_canceling)) break;
        // In a transaction, a failure of the query would abort the client's work.
        if (signal.terminates && link && link->status == 'I' && link->ledger.is_idle()) {
            if (const auto pid = target->backend_pid(link->node()); pid != 0)
                co_await terminate_process(session, *link, pid, signal.timeout);
            link = nullptr;
        }
        co_await client.sleep(signal_poll_interval, interruption::none);
        sent.receipt = ask_session(session.home().services, client.identity(), signal.target.key);
    }
}

}  // namespace

task<> wait_for_signals(session_state& session, server_link* link)
{
    auto& work = session.work();
    work.progress.forget_signals();
    work.held.end_hold(held_replies::signals);
    runtime::deadline limit{session.client.events, event_pause};
    session.home().loop.arm(limit, signal_wait_limit);
    const auto sent = session.ids().take_sent();
    for (const auto& each : sent) co_await wait_for_signal(session, link, each, limit);
    if (work.held.is_held_for(held_replies::catalog_check))
        co_return;  // check_catalog() sends ReadyForQuery
    send_ready(session);
}

}  // namespace pgtorii::core
