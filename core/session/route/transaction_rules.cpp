#include "core/session/route/transaction_rules.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

bool may_have_time_parameter(const client& client, const request_message& bind)
{
    return routing::may_have_relative_time(
        protocol::as_text(client.input.bytes().subspan(bind.offset, bind.total)));
}

}  // namespace

void add_transaction_traits(session_state& session, std::string_view sql, bool is_extended,
                            routing::session_traits& traits)
{
    const auto& work = session.work();
    const auto& settings = *session.client.settings;
    auto& tracker = session.record.tracker;
    // A setting that did not count as a write starts to count if a reload has disabled both
    // causal_reads and load_balance_after_set_config.
    if (tracker.has_chosen_tenant() && !traits.transaction_written &&
        settings.causal_reads == config::causality::off && !settings.load_balance_after_set_config)
        traits.transaction_written = traits.transaction_has_only_set = true;
    const auto& first = work.request.facts->first();
    // Later reads must see what the statement writes.
    if (traits.is_remembered_write && first.kind != routing::statement_kind::explain_route)
        tracker.keep_transaction();
    if (first.destination == routing::destination::all || routing::writes_rows(first) ||
        traits.balanced_node == session.transaction.node())
        return;
    traits.has_time_literal = routing::may_have_time_literal(sql) ||
                              (is_extended && work.request.is_single_statement &&
                               may_have_time_parameter(session.client, *work.request.find('B')));
}

routing::reason bind_route_reason(session_state& session, const request_message& bind, bool has_end)
{
    using enum routing::reason;
    const auto& client = session.client;
    if (session.record.tracker.is_repeatable_read()) return read_balanced;  // one server has it all
    if (session.transaction.status() != 'I')
        return may_have_time_parameter(client, bind) ? transaction_time : read_balanced;
    // One server runs all statements that arrive together.
    if (has_end && !(session.transaction.is_in_request() && session.work().progress.has_executed))
        return read_balanced;
    if (!has_end && !client.settings->load_balance_read_write_transactions)
        return client.settings->load_balance_driver_transactions ? transaction_may_write
                                                                 : transaction_batched;
    const auto& facts = bind.facts();
    const auto prepared = prepared_facts(session.record, *facts);
    routing::session_traits traits;
    traits.prepared = prepared.get();
    if (client.pool)
        traits.catalog = facts_of(session, routing::content_of(prepared ? prepared : facts));
    traits.has_time_literal = routing::may_have_time_literal(bind.statement->text) ||
                              may_have_time_parameter(client, bind);
    return routing::reads_transaction_time(*facts, traits) ? transaction_time : read_balanced;
}

}  // namespace pgtorii::core
