#include "core/session/send/queued_requests.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/parameter_types.hpp"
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
    session.work().now.sent_query(false);
}

void expect_queued_messages(session_state& session, server_link& link,
                            std::span<const std::byte> bytes)
{
    auto& work = session.work();
    const bool is_on_standby = link.node() != session.lease.main_node();
    record_portal(session.transaction, work, link.node());
    work.now.await_sync();
    for (const auto& item : work.items) {
        note_message_sent(session, link, item, is_on_standby);
        if (needs_internal_describe(item, bytes.subspan(item.offset + item.total)))
            link.ledger.expect(protocol::expected_kind::describe_statement,
                               work.described.add(item.statement), consumer::replay);
    }
}

}  // namespace

const queued_request& resume_queued(session_state& session, server_link& link)
{
    auto& work = session.work();
    auto& request = work.pipeline->advance();
    const auto framed = request.framing();
    work.items = std::move(request.items);
    work.facts = request.facts;
    work.way = request.way;
    work.question = nullptr;
    // After concurrent DDL, an earlier request may have run new code that changed name resolution.
    if (session.effects.facts_may_be_stale() && request.effect == request_effect::write)
        request.verdict.writes = routing::extent::database;
    session.client.log_received(request.bytes());

    session.transaction.enter_request(work.pipeline->main_node());
    begin_sending(session, link, framed, request.bytes());
    work.now.send_to(link.node());
    session.pinning.note_request(session.home().loop.now());
    if (session.client.catalog().has_changed_since(work.way.catalog_revision))
        link.residue.add(residue::hidden_settings);
    // DISCARD SEQUENCES can be due here only if catalog facts have expired since the request was
    // sent. Leave it to the next request.
    if (work.facts.get() != work.way.plain_read &&
        must_discard_sequences(session, link, work.facts))
        link.residue.add(residue::foreign_sequences);
    if (framed.type == unit::kind::query)
        expect_queued_query(session, link, request.bytes());
    else
        expect_queued_messages(session, link, request.bytes());
    if (session.transaction.status() == 'T')
        save_for_retry_in_transaction(session, link, framed, request.bytes());
    if (work.pipeline->was_canceled()) note_cancel_sent(session, link);
    return request;
}

void note_unanswered(session_state& session, server_link& link)
{
    for (const auto& each : session.work().pipeline->queued()) {
        record_effects(session, link, each.verdict);
        session.client.log_received(each.bytes());
        if (!each.items.empty() && session.client.settings->log_statement)
            session.client.log_statement(each.items.front().statement->text);
    }
    if (session.caching.writes) session.caching.writes->begin();
}

}  // namespace pgtorii::core
