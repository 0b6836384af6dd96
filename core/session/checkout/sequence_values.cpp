#include "core/session/checkout/sequence_values.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/verdicts.hpp"
#include "core/session/parts/internal_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::core {

namespace {

/// How a query may use sequences.
struct sequence_use {
    bool takes = false;
    bool tells = false;  ///< The query may call currval() or lastval().
    /// A SELECT whose functions are known to advance sequences, and not to read their values.
    bool is_clean_call = false;
    bool is_unlikely = false;  ///< A read that merely cannot be proven not to call nextval().
    bool is_likely = false;    ///< The text or the catalog shows that a sequence is advanced.
};

sequence_use sequence_use_of(analysis_parts session, const routing::query_facts_ptr& sent)
{
    using routing::verdict;
    const auto found = verdict_now(session, routing::content_of(sent));
    sequence_use use{.takes = found.leaves(verdict::sequence_values | verdict::anything),
                     .tells = found.leaves(verdict::reads_sequences)};
    use.is_likely = found.leaves(verdict::sequence_values);
    bool is_read = true;
    for (const auto& statement : sent->statements) {
        for_each_part(session.record(), session.work(), statement,
                      [&](const routing::statement_facts& each) {
                          use.tells |= each.tells_numbers;
                          use.is_likely |= use.takes && routing::inserts_rows(each);
                          is_read = is_read && each.is_read;
                      });
    }
    // The catalog facts of DDL may expire between Bind and Execute, and a discard at that point
    // would begin a pipeline.
    use.takes |= !session.work().way.has_end && sent->first().changes_schema;
    use.is_unlikely =
        is_read && !found.leaves(verdict::sequence_values) && routing::is_unlikely(found.doubt);
    use.is_clean_call = !sent->is_multi() &&
                        sent->first().kind == routing::statement_kind::select &&
                        !sent->first().takes_numbers && !sent->first().uses_defaults &&
                        !use.tells && found.state == verdict::sequence_values;
    return use;
}

/// Returns true if the session is not expected to read the sequence values that a function call
/// obtains. They may then stay among those of other sessions, and are discarded with them before
/// any currval(). This applies only to sessions that keep alternating with others on a connection,
/// and so often lose their values anyway.
bool are_values_unwanted(pin_parts session, const server_link& link)
{
    constexpr std::chrono::milliseconds recently{100};
    const auto& pool = *session.client().pool;
    const auto& work = session.work();
    const bool is_alone = session.transaction().status() == 'I' && work.way.has_end &&
                          (work.items.empty() || !work.way.is_pipeline);
    if (!is_alone || !link.residue.has(residue::foreign_sequences) || pool.keeps_numbers ||
        session.pinning().is_pinned())
        return false;
    return session.home().loop.now() - link.previous_holder_left < recently &&
           session.lease().count_discard_for_call();
}

}  // namespace

bool must_discard_sequences(pin_parts session, server_link& link,
                            const routing::query_facts_ptr& sent)
{
    auto& lease = session.lease();
    if (!lease.shares_links() || link.node() != lease.main_node() ||
        session.transaction().status() == 'E')
        return false;
    const auto& first = sent->first();
    if (sent->is_self_contained &&
        (routing::begins_or_ends(first) || first.kind == routing::statement_kind::set))
        return false;
    const auto use = sequence_use_of(session, sent);
    if (use.tells &&
        (link.residue.has(residue::own_sequences) ? link.residue.has(residue::foreign_sequences)
                                                  : lease.has_left_numbers()) &&
        !session.client().pool->keeps_numbers)
        lease.note_numbers_missed();
    if (use.tells) lease.note_sequence_read();
    if (use.is_likely) lease.note_sequence_advanced();
    if (use.takes) {
        link.residue.add(residue::own_sequences);
        if (session.client().settings->pin_sequence_numbers && !use.is_unlikely)
            pin(session, "numbers from sequences");
    }
    if (use.is_clean_call && are_values_unwanted(session, link)) return false;
    return (use.takes || use.tells) && link.residue.remove(residue::foreign_sequences);
}

void discard_sequences_before(pin_parts session, server_link& link)
{
    if (session.work().way.is_single_statement && session.work().way.plain_read) return;
    const bool is_needed = std::ranges::any_of(session.work().items, [&](const unit_item& item) {
        const bool prepares = item.type == 'P' || item.type == 'B';
        const bool may_run = item.type == 'E' || (prepares && !session.work().way.has_end);
        return may_run && item.statement && item.statement->facts &&
               must_discard_sequences(session, link, item.statement->facts);
    });
    if (!is_needed) return;
    run_within(session.home(), link, "DISCARD SEQUENCES", internal_tag);
    send_internal_sync(session.home(), link);
}

void discard_sequences_within(session_home& home, server_link& link)
{
    run_within(home, link, "DISCARD SEQUENCES", replay_tag);
    send_built(home, link);
    link.note_sequences_discarded();
}

}  // namespace pgtorii::core
