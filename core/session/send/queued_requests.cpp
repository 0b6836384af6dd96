#include "core/session/send/queued_requests.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/checkout/sequence_values.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/statement_log.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/canceled_waits.hpp"
#include "core/session/send/client_messages.hpp"
#include "core/session/send/send.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

namespace {

void expect_queued_query(session_state& session, server_link& link,
                         std::span<const std::byte> bytes)
{
    note_query(session, link, bytes, true);

    link.ledger.expect(protocol::expected_kind::query);
    session.work().progress.sent_query(false);
}

void expect_queued_messages(session_state& session, server_link& link,
                            std::span<const std::byte> bytes)
{
    auto& work = session.work();
    record_portal(session.transaction, work, link.node());
    work.progress.await_sync();
    for (const auto& item : work.request.items)
        note_message(session, link, item, bytes.subspan(item.offset));
}

}  // namespace

const queued_request& resume_queued(session_state& session, server_link& link)
{
    auto& work = session.work();
    auto& queued = work.pipeline->advance();
    const auto framed = queued.framing();
    work.request = std::move(queued.request);
    // After concurrent DDL, an earlier request may have run new code that changed name resolution.
    if (session.effects.facts_may_be_stale() && queued.effect == request_effect::write)
        queued.effects.writes = routing::extent::database;
    session.client.log_received(queued.bytes());

    session.transaction.enter_request(work.pipeline->main_node());
    begin_sending(session, link, framed, queued.bytes());
    work.progress.send_to(link.node());
    session.pinning.note_request(session.now());
    if (session.client.catalog().has_changed_since(work.request.catalog_revision))
        link.residue.add(residue::hidden_settings);
    // DISCARD SEQUENCES can be due here only if catalog facts have expired since the request was
    // sent. Leave it to the next request.
    if (!work.request.is_plain_read() && must_discard_sequences(session, link, work.request.facts))
        link.residue.add(residue::foreign_sequences);
    if (framed.type == request_framing::kind::query)
        expect_queued_query(session, link, queued.bytes());
    else
        expect_queued_messages(session, link, queued.bytes());
    if (session.transaction.status() == 'T')
        save_for_retry_in_transaction(session, link, framed, queued.bytes());
    if (work.pipeline->was_canceled()) note_cancel_sent(session, link);
    return queued;
}

void note_unanswered(session_state& session, server_link& link)
{
    for (const auto& each : session.work().pipeline->queued()) {
        record_effects(session, link, each.effects);
        session.client.log_received(each.bytes());
        if (!each.request.items.empty() && session.client.settings->log_statement)
            session.client.log_statement(each.request.items.front().statement->text);
    }
    if (session.caching.writes) session.caching.writes->begin();
}

}  // namespace pgtorii::core
