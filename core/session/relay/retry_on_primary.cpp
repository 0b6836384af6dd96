#include "core/session/relay/retry_on_primary.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/checkout/connection_search.hpp"
#include "core/session/failure/connection_loss.hpp"
#include "core/session/failure/displaced_transaction.hpp"
#include "core/session/failure/lost_pipeline.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/forwarding.hpp"
#include "core/session/route/remembered_writes.hpp"
#include "core/session/route/router.hpp"
#include "core/session/send/client_messages.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

#include <algorithm>
#include <vector>

namespace pgtorii::core {

using runtime::task;

namespace {

std::string_view text_of_retried(const session_work& work)
{
    if (work.progress.is_query()) return work.retry_buffer.query_text();
    const auto* const executed = work.request.find('E');
    if (!executed || !executed->statement) return {};
    return executed->statement->text;
}

/// Cleans up after a request that has failed on a standby whose connection is still open.
void clean_up_standby(session_state& session, server_link& standby)
{
    session.work().pending.parses().for_each([&standby](const prepared_ptr& unconfirmed) {
        if (unconfirmed) standby.statements[unconfirmed->link_name()] = {.id = unknown_statement};
    });
    if (!standby.residue.has(residue::read_transaction)) return;
    roll_back_on_standby(session.home(), standby);
    session.work().portals.lose({.node = standby.node()});
    session.record.tracker.keep_transaction();  // later reads must see what the request writes
}

/// Records the Bind and Close messages of the request again, for `node`.
void move_portals(session_work& work, int node)
{
    work.portals.forget_journal();
    for (auto& item : work.request.items) {
        if (!item.names_portal || item.is_broken || (item.type != 'B' && item.type != 'C'))
            continue;
        const auto name_at =
            item.offset + protocol::frame_header::size + (item.type == 'C' ? 1U : 0U);
        item.name = work.retry_buffer.messages().substr(name_at, item.name.size());
        work.portals.close(item.name);
        apply_message(work, item);
    }
    work.portals.place(node);
}

/// Routes a request of a transaction block to the primary. Returns false if the client is gone or
/// has received an error.
task<bool> continue_transaction(session_state& session, request_route& route)
{
    if (!session.checkout.main_connection() && may_move_transaction(session)) {
        displace_transaction(session, session.work().progress.node());
        if (!co_await move_transaction(session)) co_return false;
    }
    route.node = session.checkout.main_node();
    co_return true;
}

/// Ends a request that has found no server.
void end_failed_retry(session_state& session, const request_framing& framing,
                      std::span<const std::byte> messages)
{
    auto& client = session.client;
    session.writes.release_cache();  // they may be announced in memcached
    if (session.transaction.status() != 'I')
        client.send_refusal();
    else if (!answer_refusal(session, framing, messages))
        return;
    send_ready(session);
}

}  // namespace

task<bool> may_retry_after_loss(session_state& session, server_link& link)
{
    auto& work = session.work();
    // A recovery conflict may have been reported right after the replies to the previous request.
    if (work.lost_error) (void)work.retry_buffer.schedule_for_error(work.lost_error->sqlstate);
    const bool is_down =
        work.retry_buffer.can_retry() &&
        co_await is_gone_after_probe(session.client, session.checkout, link.node());
    if (session.client.is_over() || (!is_down && !work.retry_buffer.is_due())) co_return false;
    work.retry_buffer.schedule();
    drop_connection(session, link);
    co_return true;
}

task<server_link*> retry_on_primary(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    auto& client = session.client;
    const auto messages = work.retry_buffer.begin_retry();
    session.record.tracker.forget_standby_snapshot();
    if (auto* const standby = session.checkout.connection_to(work.progress.node())) {
        clean_up_standby(session, *standby);
        // The answers to later reads may be older than what the primary will show.
        const bool has_later_reads = has_queued(work);
        return_queued_to_input(client, work, *standby);
        if (has_later_reads) drop_connection(session, *standby);
    }
    client.flush();
    session.cached_reads.stop_recording();
    work.request.plain_read = nullptr;  // the statement may write after all
    client.log(config::message_level::debug1,
               "retrying a read on the primary because a standby could not serve it");
    // No part of the request is on the original primary, which may have been replaced since.
    session.transaction.move_request(-1);
    request_route route =
        resolve(session, {routing::target::primary, routing::reason::remembered_write});
    const auto* const cache = session.cluster().cache;
    if (cache && cache->shared) co_await session.writes.announce(framing, true);
    const bool is_in_transaction = session.transaction.status() != 'I';
    const bool begins = work.progress.has_sent_deferred_begin;
    drop_marked_results(work);
    server_link* link = nullptr;
    if (begins)
        link = co_await move_to_next_primary(session);
    else if (!is_in_transaction || co_await continue_transaction(session, route))
        link = co_await check_out_connection(session, route);
    if (!link && !client.is_over()) co_await fail_after_local_error(session);
    if (client.is_over()) co_return nullptr;
    if (!link) {
        end_failed_retry(session, framing, messages);
        co_return nullptr;
    }
    if (work.request.reason == routing::reason::read_balanced) {
        work.request.reason = work.retry_buffer.was_rejected_as_write()
                                  ? routing::reason::remembered_write
                                  : routing::reason::no_standby;
    }
    work.timer.retry(session.now());
    enter_request(work);
    work.progress.send_to(link->node());
    session.transaction.move_request(link->node());
    if (begins) queue_begin(session, *link);
    if (framing.type == request_framing::kind::query) {
        send_query(session, *link, framing, messages);
    } else {
        if (work.request.is_single_statement)
            record_portal(session.transaction, work, link->node());
        else if (is_in_transaction)
            move_portals(work, link->node());
        send_extended(session, *link, messages);
    }
    (void)link->flush();  // the next read detects a failure
    co_return link;
}

void remember_refusal(const session_state& session)
{
    if (!session.work().progress.has_failed() && !session.client.is_over())
        remember_write(session.client, session.record, text_of_retried(session.work()));
}

}  // namespace pgtorii::core
