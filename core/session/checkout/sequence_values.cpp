#include "core/session/checkout/sequence_values.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/earlier_snapshot.hpp"
#include "core/session/parts/internal_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::core {

namespace {

sequence_use sequence_use_of(session_state& session, const routing::query_facts_ptr& sent)
{
    using routing::statement_effects;
    const auto found = possible_effects(session, routing::content_of(sent));
    sequence_use use{
        .advances = found.leaves(statement_effects::sequence_values | statement_effects::anything),
        .reads_values = found.leaves(statement_effects::reads_sequences)};
    use.is_likely = found.leaves(statement_effects::sequence_values);
    bool is_read = true;
    for (const auto& statement : sent->statements) {
        for_each_nested_statement(session.record, session.work(), statement,
                                  [&](const routing::statement_facts& each) {
                                      use.reads_values |= each.tells_numbers;
                                      use.is_likely |= use.advances && routing::inserts_rows(each);
                                      is_read = is_read && each.is_read;
                                  });
    }
    // The catalog facts of DDL may expire between Bind and Execute, and DISCARD SEQUENCES at that
    // point would begin a pipeline, so discard beforehand.
    use.advances |= !session.work().request.has_end && sent->first().changes_schema;
    use.is_unlikely = is_read && !found.leaves(statement_effects::sequence_values) &&
                      routing::is_unlikely(found.uncertainty);
    use.is_clean_call = !sent->is_multi() &&
                        sent->first().kind == routing::statement_kind::select &&
                        !sent->first().takes_numbers && !sent->first().uses_defaults &&
                        !use.reads_values && found.state == statement_effects::sequence_values;
    return use;
}

}  // namespace

bool must_discard_sequences(session_state& session, server_link& link,
                            const routing::query_facts_ptr& sent)
{
    auto& checkout = session.checkout;
    if (!checkout.shares_connections() || link.node() != checkout.main_node() ||
        session.transaction.status() == 'E')
        return false;
    const auto& first = sent->first();
    if (sent->is_self_contained &&
        (routing::begins_or_ends(first) || first.kind == routing::statement_kind::set))
        return false;
    const auto use = sequence_use_of(session, sent);
    if (use.advances && session.client.settings->pin_sequence_numbers && !use.is_unlikely)
        pin(session, "numbers from sequences");
    const auto& request = session.work().request;
    const bool is_alone = session.transaction.status() == 'I' && request.has_end &&
                          (request.items.empty() || !request.is_pipeline) &&
                          !session.pinning.is_pinned();
    if (!checkout.sequences.note_use(link, use, is_alone)) return false;
    // DISCARD takes a snapshot, and would make `SET TRANSACTION ...; INSERT ...` fail.
    if (link.status == 'T' && !use.reads_values &&
        first.begin_isolation != routing::isolation::unspecified)
        return false;
    return link.residue.remove(residue::foreign_sequences);
}

void discard_sequences_before_request(session_state& session, server_link& link)
{
    if (session.work().request.is_single_statement && session.work().request.plain_read) return;
    // DISCARD takes a snapshot, so it must follow such statements, inside the request.
    const auto precedes_snapshot = [](const request_message& item) {
        return item.is(routing::statement_kind::begin) ||
               (item.facts() && must_precede_snapshot(item.facts()->first()));
    };
    if (link.status == 'T' && session.work().request.has_message(precedes_snapshot)) return;
    const bool is_needed = session.work().request.has_message([&](const request_message& item) {
        const bool prepares = item.type == 'P' || item.type == 'B';
        const bool may_run = item.type == 'E' || (prepares && !session.work().request.has_end);
        return may_run && item.facts() && must_discard_sequences(session, link, item.facts());
    });
    if (!is_needed) return;
    internal_messages{session.home(), link}.run("DISCARD SEQUENCES").sync().send();
}

void discard_sequences_in_request(session_home& home, server_link& link)
{
    internal_messages{home, link, consumer::replay}.run("DISCARD SEQUENCES").send();
    link.note_sequences_discarded();
}

}  // namespace pgtorii::core
