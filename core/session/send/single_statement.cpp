#include "core/session/send/single_statement.hpp"

#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/parameter_types.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/send/client_messages.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

#include <string>
#include <utility>

namespace pgtorii::core {

namespace {

bool is_logged(const config::settings& settings)
{
    return settings.log_statement || settings.log_per_node_statement ||
           settings.notice_per_node_statement;
}

}  // namespace

bool send_single_statement(session_state& session, server_link& link,
                           std::span<const std::byte> bytes)
{
    using protocol::expected_kind;
    auto& work = session.work();
    const auto& first = work.request.items.front();
    const auto& statement = *first.statement;
    const bool has_parse = first.type == 'P';
    const bool is_plain =
        !session.cluster().cache && !is_logged(*session.client.settings) &&
        (has_parse || !lacks_statement(session.record, link, statement, statement.link_name()));
    const bool may_need_mark = work.commit.is_enabled() &&
                               statement.facts.get() != work.request.plain_read &&
                               statement.facts->first().kind != routing::statement_kind::begin;
    if (!is_plain || may_need_mark) return false;
    if (has_parse && needs_internal_describe(first, bytes.subspan(first.total))) return false;
    auto& ledger = link.ledger;
    if (has_parse) {
        link.statements[statement.name] = {statement.id, statement.content};
        ledger.expect(expected_kind::parse, work.parses.add(first.statement));
    }
    // Keep the statement, so that its shared name in an error can be replaced by the client's name.
    const bool uses_shared_name = is_renamed(first);
    ledger.expect(expected_kind::bind, uses_shared_name ? work.bound.add(first.statement) : 0);
    const bool is_described = work.request.items[work.request.items.size() - 3].type == 'D';
    if (is_described) {
        // On a connection that the session keeps, the server itself reports a changed result type.
        const bool records_result_type =
            !statement.name.empty() &&
            (session.checkout.shares_connections() || statement.described_on != link.connected_at);
        ledger.expect(expected_kind::describe_portal,
                      records_result_type ? work.described.add(first.statement) : 0);
    }
    const auto& run = work.request.items[work.request.items.size() - 2].statement;
    const bool has_effects =
        !run->facts->is_plain_read && routing::has_session_effects(*run->facts);
    ledger.expect(expected_kind::execute, has_effects ? work.executes.add(run) : 0);
    ledger.expect(expected_kind::sync);
    session.cluster().counters.count(link.node(), statement.facts->first().stats_class);
    note_sent(session, link, run->facts);
    if (run->has_bound_settings()) note_bound_settings(session, link, *run);
    if (times_statements(session.client)) {
        const auto target =
            target_on(link.node(), session.checkout.main_node(), work.request.reason);
        if (!time_single_statement(session.client, work, *run->facts, target))
            time_execute(session.client, session.record, work, run, target);
    }
    if (uses_shared_name) {
        link.is_corked = true;  // one system call for all pieces
        write_renamed(session.home(), link, first, bytes.first(first.total));
        bytes = bytes.subspan(first.total);
    }
    link.send(bytes);
    link.is_corked = false;
    (void)link.flush();  // pump() detects a failure
    return true;
}

}  // namespace pgtorii::core
