#include "core/session/sequence_numbers.hpp"

#include "core/catalog/catalog_service.hpp"
#include "core/session/named_statements.hpp"
#include "core/session/own_messages.hpp"
#include "core/session/traces.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

/// What a text may do with numbers of sequences.
struct sequence_use {
    bool takes = false;
    bool tells = false;  ///< It asks for those that were taken before.
};

sequence_use sequence_use_of(session_state& session, const routing::query_facts_ptr& sent)
{
    sequence_use found;
    bool calls_unknown = false;
    for (const auto& statement : sent->statements) {
        look_at_parts(session, statement, [&](const routing::statement_facts& each) {
            found.tells |= each.tells_numbers;
            found.takes |= each.takes_numbers || each.effects_unknown ||
                           (each.writes_unknown && !each.calls_unknown_function) ||
                           each.changes_schema || each.kind == routing::statement_kind::explain;
            calls_unknown |= each.calls_unknown_function;
        });
    }
    if (found.takes) return found;
    const auto prepared = prepared_facts(session, *sent);
    const auto& facts = routing::content_of(prepared ? prepared : sent);
    const bool writes = std::ranges::any_of(facts->statements, routing::writes_rows);
    const auto* const catalog = writes ? ask_behind(session, facts)
                                       : session.home.catalog().facts_for(
                                             *session.client.pool, session.record.settings, facts);
    if (catalog) {
        const bool runs_code = (writes && catalog->writing_runs_code) ||
                               catalog->reading_runs_code || catalog->leaves_state;
        const bool code_takes_none = catalog->code_is_clean && !catalog->code_takes_numbers;
        found.takes = (writes && catalog->numbers_rows) || (runs_code && !code_takes_none);
    } else {
        found.takes = writes || calls_unknown;
    }
    return found;
}

}  // namespace

bool must_discard_sequences(session_state& session, server_link& link,
                            const routing::query_facts_ptr& sent)
{
    auto& lease = session.lease;
    if (!lease.shares_links() || sent->is_stateless || link.node() != lease.main_node() ||
        session.status() == 'E')
        return false;
    const auto use = sequence_use_of(session, sent);
    if (use.tells && lease.has_left_numbers() && !link.has_taken_numbers &&
        !session.client.pool->keeps_numbers)
        lease.note_numbers_missed();
    if (use.takes) {
        link.has_taken_numbers = true;
        if (session.client.settings->pin_sequence_numbers) pin(session, "numbers from sequences");
    }
    return (use.takes || use.tells) && std::exchange(link.has_foreign_numbers, false);
}

void discard_sequences_before(session_state& session, server_link& link)
{
    if (session.work->way.is_single_read && session.work->way.plain_read) return;
    const bool is_needed = std::ranges::any_of(session.work->items, [&](const unit_item& item) {
        const bool prepares = item.type == 'P' || item.type == 'B';
        const bool may_run = item.type == 'E' || (prepares && !session.work->way.has_end);
        return may_run && item.statement && item.statement->facts &&
               must_discard_sequences(session, link, item.statement->facts);
    });
    if (!is_needed) return;
    run_within(session, link, "DISCARD SEQUENCES", own_tag);
    send_own_sync(session, link);
}

void discard_sequences_within(session_state& session, server_link& link)
{
    run_within(session, link, "DISCARD SEQUENCES", brought_tag);
    send_built(session, link);
    link.note_sequences_discarded();
}

}  // namespace pgtorii::core
