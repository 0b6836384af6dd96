#include "core/session/analyze/possible_effects.hpp"

#include "core/catalog/catalog_service.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/settings/settings_check.hpp"

#include <algorithm>

namespace pgtorii::core {

using routing::statement_effects;
using routing::statement_kind;

namespace {

catalog_service::asker requester_of(session_state& session)
{
    // A search_path that user code has set is gone with the connection that had it.
    if (session.effects.may_have_unknown_state() &&
        !has_unknown_primary_state(session.checkout, session.effects)) [[unlikely]]
        session.record.settings.observe_namespace({});
    return {.pool = session.client.pool,
            .settings = session.record.settings,
            .catalog = session.client.catalog(),
            .may_connect = !session.checkout.is_exclusive,
            .begun = session.work().request.catalog_revision};
}

/// Returns false if catalog lookups cannot describe the query. The lookup connection, like a
/// standby, sees neither this transaction's DDL nor the session's temporary objects.
bool do_facts_apply(const session_record& record, const pending_effects& effects,
                    const routing::query_facts& text, bool is_on_primary)
{
    if (!is_on_primary) return !effects.search_path_may_differ();
    if (effects.facts_may_be_stale() || effects.catalog.scope() > routing::ddl_scope::functions)
        return false;
    const auto& first = text.first();
    if ((effects.catalog.changed_names() == 0 && !effects.may_have_temporary()) ||
        first.utility == routing::utility_kind::defines)
        return true;
    return std::ranges::none_of(first.relations, [&](const std::string& name) {
        const bool is_unknown = effects.may_have_temporary() &&
                                record.temporary.kind_of(name) == temporary_tables::kind::unknown;
        return name != first.created &&
               (is_unknown ||
                routing::overlap(routing::mask_of(name), effects.catalog.changed_names()));
    });
}

/// Adapts the result of a catalog lookup to the session's temporary tables. Returns null if the
/// query may use a temporary object with unknown effects.
std::unique_ptr<routing::catalog_facts> with_temporary(const temporary_tables& tables,
                                                       const routing::catalog_facts& facts)
{
    using kind = temporary_tables::kind;
    const auto is_unknown = [&tables](const std::string& name) {
        return tables.kind_of(name) == kind::unknown;
    };
    if (facts.uses_any_relation || std::ranges::any_of(facts.searched_names, is_unknown))
        return nullptr;
    auto copy = std::make_unique<routing::catalog_facts>(facts);
    const auto is_temporary = [&tables](const std::string& name) {
        return tables.kind_of(name) == kind::plain;
    };
    if (!facts.missing_relations.empty())
        copy->has_unresolved_name = !std::ranges::all_of(facts.missing_relations, is_temporary);
    const bool uses_temporary = std::ranges::any_of(facts.searched_names, is_temporary);
    if (uses_temporary && facts.omits_overloads) return nullptr;
    // A temporary table may have a serial column.
    copy->numbers_rows |= uses_temporary;
    copy->code_takes_numbers |= uses_temporary && !facts.code_is_read_only;
    return copy;
}

/// Returns true if a catalog lookup is useful for this query. For VACUUM and ANALYZE, only the
/// query cache needs one.
bool benefits_from_catalog(const cluster_context& cluster, const routing::query_facts& text)
{
    return routing::needs_catalog(text) &&
           (cluster.cache || text.is_multi() || !text.first().keeps_rows);
}

/// Returns true if the server refuses any write by this query. Before PostgreSQL 16, a function can
/// end READ ONLY with RESET; COPY of a table is trusted not to.
bool is_enforced_read_only(session_state& session, const routing::query_facts& text)
{
    constexpr int first_without_reset = 16;
    if (!session.record.tracker.is_read_only() || text.is_multi()) return false;
    if (text.first().copies_table) return true;
    const auto* const server = session.checkout.main_connection();
    return text.first().kind == statement_kind::select && server &&
           server->major_version >= first_without_reset;
}

/// Returns true for a read-only transaction on the primary that keeps using new names, as pg_dump
/// does. One state check at its end is cheaper than a lookup for each table.
bool resembles_dump(session_state& session, const routing::query_facts& text)
{
    constexpr unsigned many_lookups = 5;
    return session.work().lookup_count >= many_lookups && session.transaction.status() == 'T' &&
           is_enforced_read_only(session, text) &&
           !session.record.tracker.traits().transaction_shareable;
}

statement_effects possible_effects_at_depth(session_state& session,
                                            const routing::query_facts_ptr& text,
                                            bool is_on_primary, int depth)
{
    constexpr int depth_max = 10;  // limits nested EXECUTE
    if (!text || depth > depth_max) return {};
    const bool has_names = benefits_from_catalog(session.cluster(), *text);
    const bool requests_facts =
        has_names && needs_effect_analysis(session.client, session.checkout);
    const routing::catalog_facts* catalog = nullptr;
    const bool facts_apply =
        has_names && do_facts_apply(session.record, session.effects, *text, is_on_primary);
    if (has_names)
        catalog = requests_facts && facts_apply && !resembles_dump(session, *text)
                      ? find_or_request_facts(session, text)
                      : facts_of(session, text);
    if (!facts_apply ||
        (catalog && routing::overlap(catalog->names, session.effects.catalog.changed_names())))
        catalog = nullptr;
    std::unique_ptr<routing::catalog_facts> own_facts;
    if (catalog && is_on_primary && session.effects.may_have_temporary()) {
        own_facts = with_temporary(session.record.temporary, *catalog);
        catalog = own_facts.get();
    }
    routing::effects_by_name by_name;
    if (text->names_statements || text->is_multi() ||
        text->first().kind == statement_kind::cursor) {
        by_name = [&](statement_kind naming, const std::string& name) -> statement_effects {
            prepared_ptr named;
            if (naming == statement_kind::cursor) {
                const auto* const opened = session.work().portals.find(significant_part(name));
                if (!opened) return statement_effects::harmless();
                named = opened->statement;
            } else {
                named = statement_named(session.record, session.work(), name);
            }
            if (!named) return {.uncertainty = routing::uncertainty::unresolved_name};
            const auto content = named->facts ? routing::content_of(named->facts) : nullptr;
            auto run = possible_effects_at_depth(session, content, is_on_primary, depth + 1);
            // Settings assigned through EXECUTE or FETCH are not recorded.
            if (content && routing::is_set_by_select(content->first()))
                run.state |= statement_effects::settings | statement_effects::custom_settings |
                             statement_effects::namespace_;
            return run;
        };
    }
    // Only the query cache and EXPLAIN (ROUTE) use the list of tables.
    const bool is_brief = text->is_self_contained && !session.cluster().cache &&
                          session.work().request.facts &&
                          session.work().request.facts->is_self_contained;
    if (is_brief && (!catalog || catalog->temporary_tables.empty()))
        return routing::effects_of(text->first(), catalog);
    return routing::effects_of(*text, catalog, by_name);
}

}  // namespace

const routing::catalog_facts* facts_of(session_state& session, const routing::query_facts_ptr& text)
{
    return session.cluster().catalog().facts_for(requester_of(session), text);
}

const routing::catalog_facts* applicable_facts_of(session_state& session,
                                                  const routing::query_facts_ptr& text)
{
    if (!do_facts_apply(session.record, session.effects, *text, true)) return nullptr;
    return facts_of(session, text);
}

const routing::catalog_facts* find_or_request_facts(session_state& session,
                                                    const routing::query_facts_ptr& text)
{
    const auto* const known = facts_of(session, text);
    if (!known)
        (void)session.cluster().catalog().ask(requester_of(session), text, session.client.id);
    return known;
}

bool needs_effect_analysis(const client& client, const checkout& checkout)
{
    auto& catalog = client.catalog();
    if (catalog.is_relied_on()) return true;
    const bool is_trusting =
        client.settings->pin_unknown_functions == config::unknown_function_policy::trust;
    const bool moves = checkout.shares_connections() || client.balances_reads();
    const bool relies =
        !checkout.is_exclusive &&
        (client.cluster().cache || client.settings->resolve_commits || (moves && !is_trusting));
    if (relies) catalog.rely_on();
    return relies;
}

bool lacks_facts(session_state& session, const routing::query_facts_ptr& text)
{
    // The lookup might take and reset the connection that has the value for currval().
    const bool reads_sequences =
        text->first().tells_numbers && session.checkout.shares_connections();
    // Only a transaction whose reads are proven to be plain can move to another server.
    const bool may_move =
        session.transaction.status() == 'T' && text->first().kind == statement_kind::select &&
        session.work().reads.is_replayable() && session.cluster().view->nodes.size() > 1;
    return (needs_effect_analysis(session.client, session.checkout) || may_move) &&
           benefits_from_catalog(session.cluster(), *text) && !reads_sequences &&
           session.transaction.status() != 'E' && !session.checkout.is_exclusive &&
           do_facts_apply(session.record, session.effects, *text, true) &&
           !facts_of(session, text) && !resembles_dump(session, *text);
}

runtime::task<bool> wait_for_facts(session_state& session, routing::query_facts_ptr text,
                                   clock::time_point until)
{
    auto& client = session.client;
    auto& worker = session.worker();
    const auto left = until - worker.loop.now();
    if (left <= clock::duration::zero() || !text) co_return false;
    (void)needs_effect_analysis(
        client,
        session.checkout);  // first, since it can invalidate a lookup in progress
    if (!session.cluster().catalog().ask(requester_of(session), text, client.id)) co_return false;
    if (!co_await client.wait_for_event(event_catalog, left)) co_return false;
    // A change found by the request's own lookup does not count as concurrent DDL.
    auto& revision = session.work().request.catalog_revision;
    const auto begun = std::exchange(revision, client.catalog().revision());
    if (revision != begun && (session.work().request.is_pipeline || !facts_of(session, text)))
        revision = begun;
    co_return true;
}

statement_effects possible_effects(session_state& session, const routing::query_facts_ptr& text,
                                   bool is_on_primary)
{
    auto found = possible_effects_at_depth(session, text, is_on_primary, 0);
    if (text && is_enforced_read_only(session, *text)) {
        found.writes = routing::extent::nothing;
        found.catalog = routing::catalog_effect::none;
    }
    return found;
}

bool request_catalog_check(session_state& session)
{
    return session.cluster().catalog().ask(requester_of(session), nullptr, session.client.id);
}

void note_namespace(session_state& session, const routing::effect_check& check)
{
    auto& settings = session.record.settings;
    settings.observe_namespace({});
    if (session.cluster().catalog().has_signature(requester_of(session), check.signature)) return;
    std::vector<std::string> statements;
    statements.reserve(check.namespace_settings.size());
    for (const auto& [name, value] : check.namespace_settings)
        statements.push_back(statement_to_set_escaped(name, value));
    settings.observe_namespace(std::move(statements));
}

bool is_catalog_confirmed(session_state& session)
{
    return session.cluster().catalog().is_confirmed(requester_of(session));
}

}  // namespace pgtorii::core
