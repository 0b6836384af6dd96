#include "core/session/analyze/verdicts.hpp"

#include "core/catalog/catalog_service.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/parts/scoped_timeout.hpp"
#include "core/state/settings_check.hpp"

#include <algorithm>

namespace pgtorii::core {

using routing::statement_kind;
using routing::verdict;

namespace {

catalog_service::asker asker_of(analysis_parts session)
{
    // What code has made of search_path is gone with the link that had it.
    if (session.doubts().of_links && !is_primary_in_doubt(session.lease(), session.doubts()))
        [[unlikely]]
        session.record().settings.observe_namespace({});
    return {.pool = session.client().pool,
            .settings = session.record().settings,
            .catalog = session.client().catalog(),
            .may_connect = !session.lease().is_exclusive};
}

/// The facts come from another connection, which sees neither what this transaction has changed
/// nor the session's temporary objects. A standby does not see those either.
bool do_facts_hold(const session_record& record, const doubts& doubts,
                   const routing::query_facts& text, bool is_on_primary)
{
    if (!is_on_primary) return !doubts.of_namespace;
    return !doubts.void_facts() && !record.tracker.has_changed_schema() &&
           !(doubts.has_temporary && std::ranges::any_of(text.statements, routing::writes_rows));
}

/// A study costs as much as some dozens of audits. It begins at once where the doubt would hold up
/// a link or end cached results, and for a call on the primary.
bool is_study_due(cluster_context& cluster, const lease& lease, const routing::query_facts& text,
                  bool is_on_primary)
{
    const bool is_urgent = text.runs_hidden_code || lease.shares_links() || cluster.cache;
    if (is_on_primary && is_urgent) return true;
    constexpr unsigned audits_of_study = 64;
    thread_local unsigned count = 0;
    return ++count % audits_of_study == 0;
}

/// Only the query cache gains from facts about the tables of VACUUM and ANALYZE.
bool gains_from_facts(const cluster_context& cluster, const routing::query_facts& text)
{
    return routing::needs_catalog(text) &&
           (cluster.cache || text.is_multi() || !text.first().keeps_rows);
}

/// Returns true if the server refuses any write by this query. Before PostgreSQL 16, a function can
/// end READ ONLY with RESET; COPY of a table is trusted not to.
bool is_kept_read_only(analysis_parts session, const routing::query_facts& text)
{
    constexpr int first_without_reset = 16;
    if (!session.record().tracker.is_read_only() || text.is_multi()) return false;
    if (text.first().copies_table) return true;
    const auto* const link = session.lease().main_link();
    return text.first().kind == statement_kind::select && link &&
           link->major_version >= first_without_reset;
}

/// Returns true for a read-only transaction on the primary that keeps using new names, as pg_dump
/// does. One state check at its end is cheaper than a lookup for each table.
bool resembles_dump(analysis_parts session, const routing::query_facts& text)
{
    constexpr unsigned many_lookups = 8;
    return session.work().lookup_count >= many_lookups && session.transaction().status() == 'T' &&
           is_kept_read_only(session, text) &&
           !session.record().tracker.traits().transaction_shareable;
}

verdict verdict_at(analysis_parts session, const routing::query_facts_ptr& text, bool is_on_primary,
                   int depth)
{
    constexpr int depth_max = 10;  // of statements that execute others
    if (!text || depth > depth_max) return {};
    const bool has_names = gains_from_facts(session.cluster(), *text);
    const bool asks = has_names && needs_verdicts(session.client(), session.lease());
    const routing::catalog_facts* known = nullptr;
    const bool do_hold =
        has_names && do_facts_hold(session.record(), session.doubts(), *text, is_on_primary);
    if (has_names)
        known = asks && do_hold && !resembles_dump(session, *text)
                    ? find_or_request_facts(session, text)
                    : facts_of(session, text);
    const bool wants_study = asks && known && routing::runs_code(*known) && !known->code_is_clean;
    if (!do_hold) known = nullptr;

    routing::verdict_by_name by_name;
    if (text->names_statements || text->is_multi() ||
        text->first().kind == statement_kind::cursor) {
        by_name = [&](statement_kind naming, const std::string& name) -> verdict {
            prepared_ptr named;
            if (naming == statement_kind::cursor) {
                const auto* const opened = session.work().portals.find(significant_part(name));
                if (!opened) return verdict::harmless();
                named = opened->statement;
            } else {
                named = statement_named(session.record(), session.work(), name);
            }
            if (!named) return {.doubt = routing::doubt::unresolved_name};
            const auto content = named->facts ? routing::content_of(named->facts) : nullptr;
            auto run = verdict_at(session, content, is_on_primary, depth + 1);
            // What EXECUTE or FETCH assigns is not recorded.
            if (content && routing::is_set_by_select(content->first()))
                run.state |= verdict::settings | verdict::custom_settings | verdict::namespace_;
            return run;
        };
    }
    // Only the query cache and EXPLAIN (ROUTE) use the list of tables.
    const bool is_brief = text->is_self_contained && !session.cluster().cache &&
                          session.work().facts && session.work().facts->is_self_contained;
    auto found = is_brief ? routing::verdict_of(text->first(), known)
                          : routing::verdict_of(*text, known, by_name);
    if (wants_study && is_study_due(session.cluster(), session.lease(), *text, is_on_primary))
        session.cluster().catalog().study(asker_of(session), text);
    return found;
}

}  // namespace

const routing::catalog_facts* facts_of(analysis_parts session, const routing::query_facts_ptr& text)
{
    return session.cluster().catalog().facts_for(asker_of(session), text);
}

const routing::catalog_facts* find_or_request_facts(analysis_parts session,
                                                    const routing::query_facts_ptr& text)
{
    const auto* const known = facts_of(session, text);
    if (!known) (void)session.cluster().catalog().ask(asker_of(session), text, session.client().id);
    return known;
}

bool needs_verdicts(const client& client, const lease& lease)
{
    auto& catalog = client.catalog();
    if (catalog.is_relied_on()) return true;
    const bool is_trusting =
        client.settings->pin_unknown_functions == config::unknown_function_policy::trust;
    const bool moves = lease.shares_links() ||
                       (client.rules()->is_balancing() && client.cluster().view->nodes.size() > 1);
    const bool relies =
        !lease.is_exclusive &&
        (client.cluster().cache || client.settings->resolve_commits || (moves && !is_trusting));
    if (relies) catalog.rely_on();
    return relies;
}

bool lacks_facts(analysis_parts session, const routing::query_facts_ptr& text)
{
    // The question may take, and reset, the link that has the number which the text asks for.
    const bool tells_numbers = text->first().tells_numbers && session.lease().shares_links();
    // Only a transaction whose reads are proven to be plain can move to another server.
    const bool may_move =
        session.transaction().status() == 'T' && text->first().kind == statement_kind::select &&
        session.work().reads.has_only_read() && session.cluster().view->nodes.size() > 1;
    return (needs_verdicts(session.client(), session.lease()) || may_move) &&
           gains_from_facts(session.cluster(), *text) && !tells_numbers &&
           session.transaction().status() != 'E' && !session.lease().is_exclusive &&
           do_facts_hold(session.record(), session.doubts(), *text, true) &&
           !facts_of(session, text) && !resembles_dump(session, *text);
}

runtime::task<bool> wait_for_facts(cache_parts session, routing::query_facts_ptr text,
                                   clock::time_point until)
{
    auto& client = session.client();
    auto& home = session.home();
    const auto left = until - home.loop.now();
    if (left <= clock::duration::zero() || !text) co_return false;
    (void)needs_verdicts(client,
                         session.lease());  // which voids a question that is under way
    if (!session.cluster().catalog().ask(asker_of(session), text, client.id)) co_return false;
    co_return co_await wait_for_event(client, event_catalog, left);
}

verdict verdict_now(analysis_parts session, const routing::query_facts_ptr& text,
                    bool is_on_primary)
{
    auto found = verdict_at(session, text, is_on_primary, 0);
    if (text && is_kept_read_only(session, *text)) {
        found.writes = routing::extent::nothing;
        found.catalog = routing::catalog_effect::none;
    }
    return found;
}

void ask_sometimes(analysis_parts session, const routing::query_facts_ptr& text)
{
    session.cluster().catalog().ask_sometimes(asker_of(session), text);
}

void note_namespace(analysis_parts session, const routing::aftermath& said)
{
    auto& settings = session.record().settings;
    settings.observe_namespace({});
    if (session.cluster().catalog().has_signature(asker_of(session), said.signature)) return;
    std::vector<std::string> statements;
    statements.reserve(said.names_settings.size());
    for (const auto& [name, value] : said.names_settings)
        statements.push_back(statement_to_set(name, value));
    settings.observe_namespace(std::move(statements));
}

bool is_catalog_confirmed(analysis_parts session)
{
    return session.cluster().catalog().is_confirmed(asker_of(session));
}

}  // namespace pgtorii::core
