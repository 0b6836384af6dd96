#include "core/session/failure/refused_statement.hpp"

#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/failed_request.hpp"
#include "core/session/failure/refusal.hpp"

namespace pgtorii::core {

using runtime::task;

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
        session.transaction.status() == 'I' && session.record.tracker.unit_is_open();
    const bool is_idle = session.transaction.status() == 'I' && !has_begun;
    if (!is_idle) session.client.send_refusal();
    abandon_request(session);
    if (has_begun) lose_transaction(session);
    if (is_idle && !session.client.is_over())
        (void)answer_refusal(session, segment, session.client.unread());
    co_await fail_after_local_error(session);
}

}  // namespace pgtorii::core
