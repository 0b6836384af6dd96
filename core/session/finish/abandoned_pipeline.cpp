#include "core/session/finish/abandoned_pipeline.hpp"

#include "core/session/parts/connections.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/send/send.hpp"

#include <sys/socket.h>

namespace pgtorii::core {

namespace {

bool has_unanswered_writes(session_state& session, const server_link& link)
{
    return session.work().pipeline->has_writes() ||
           (!link.ledger.is_idle() && !session.record.tracker.unit_is_read());
}

/// Keeps the server from starting the requests that it has received. A cancel request ends only
/// one, and after an orderly close the server could still send its reply and go on with the next.
runtime::task<> abort_queued(session_state& session, server_link& link)
{
    auto& client = session.client;
    const bool cancels = client.is_stopped || !has_unanswered_writes(session, link);
    note_unanswered(session, link);
    session.writes.abandon(link);
    link.residue.add(residue::broken);
    constexpr linger reset{.l_onoff = 1, .l_linger = 0};
    (void)::setsockopt(link.transport.fd(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    link.transport.close();
    if (cancels && !session.checkout.is_dead(link)) session.checkout.cancel_now(link);
    co_await session.checkout.wait_for_cancels(link);
    drop_connection(session, link);
}

}  // namespace

runtime::task<> abandon_pipeline(session_state& session)
{
    constexpr std::size_t discarded_bytes_max = 256 * 1024;
    auto& client = session.client;
    auto& work = session.work();
    auto& transaction = session.transaction;
    auto* const link = session.checkout.connection_to(work.pipeline->node());
    if (!link) co_return;
    if (!transaction.is_in_request()) transaction.enter_request(work.pipeline->main_node());
    const auto has_ended = [&] {
        while (has_queued(work) && has_unanswered_writes(session, *link) && !client.is_ending &&
               !link->is_broken() && work.drained_bytes <= discarded_bytes_max &&
               pump_internal(session, *link)) {
            if (!link->ledger.is_idle()) return false;
            transaction.exit_request();
            work.timer.discard();
            (void)resume_queued(session, *link);
            work.retry_buffer.forget();
            apply_saved_replies(session, *link);
        }
        return true;
    };
    co_await client.wait_until(has_ended, {.ends_at = interruption::termination});
    if (has_queued(work)) co_await abort_queued(session, *link);
    transaction.exit_request();
}

}  // namespace pgtorii::core
