#include "core/session/checkout/custom_setting_names.hpp"

#include "core/runtime/loop/task.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/catalog/queries.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

bool contains_begin(const routing::query_facts_ptr& facts)
{
    return facts && std::ranges::any_of(facts->statements, [](const auto& each) {
               return each.kind == routing::statement_kind::begin;
           });
}

/// Returns true if the request runs in a transaction block. Statements before a BEGIN in the same
/// request belong to that block.
bool is_in_transaction(const transaction& transaction, const session_work& work)
{
    return transaction.status() != 'I' || contains_begin(work.request.facts) ||
           work.request.has_message([](const request_message& item) {
               return item.statement && contains_begin(item.facts());
           });
}

/// Returns true if the request leaves a portal open, which cannot be moved to another connection.
/// An unnamed portal that has run to completion does not count.
bool leaves_portal(const session_work& work)
{
    bool is_open = false;
    for (const auto& item : work.request.items) {
        if (item.type == 'B') {
            if (item.name_bytes > 0) return true;
            is_open = true;
        } else if (item.type == 'E' && item.max_rows == 0) {
            is_open = false;
        }
    }
    return is_open;
}

/// Returns true if the request uses a portal that an earlier request has opened.
bool uses_earlier_portal(const session_work& work)
{
    const auto& items = work.request.items;
    const auto first = std::ranges::find_if(
        items, [](const request_message& item) { return item.names_portal && item.type != 'C'; });
    return first != items.end() && first->type != 'B' && first->statement;
}

bool is_above_read_committed(routing::isolation level)
{
    return level != routing::isolation::unspecified && level != routing::isolation::read_committed;
}

/// Returns true if the transaction may keep the snapshot of its first query.
bool may_keep_snapshot(const session_record& record, const server_connection& server)
{
    const auto level = record.tracker.traits().transaction_isolation;
    return level == routing::isolation::unspecified ? !server.defaults_to_read_committed
                                                    : is_above_read_committed(level);
}

/// Returns true if set_config() would pin the transaction to a connection that has custom settings
/// of other sessions. A computed call pins it, and so does any call that the catalog cannot prove
/// to be the built-in function, or whose query takes the snapshot of the transaction.
bool would_pin_to_foreign_settings(const session_state& session, const server_connection& server)
{
    const auto& work = session.work();
    const bool has_begun = is_in_transaction(session.transaction, work);
    const bool lacks_catalog = has_begun && !session.client.catalog().is_relied_on();
    bool keeps_snapshot = may_keep_snapshot(session.record, server);
    bool has_query = false;
    const auto add_snapshot = [&](const routing::query_facts_ptr& text) {
        if (!text) return;
        for (const auto& each : text->statements) {
            keeps_snapshot |= is_above_read_committed(each.begin_isolation);
            has_query |= each.kind == routing::statement_kind::select;
        }
    };
    const auto identity = session.client.identity();
    auto names = session.record.custom_names;
    bool pins = false;
    const auto add = [&](const routing::query_facts_ptr& text) {
        if (!text) return;
        add_snapshot(text);
        pins |= (lacks_catalog && routing::needs_catalog(*text)) ||
                std::ranges::any_of(text->statements, &routing::statement_facts::calls_set_config);
        for (const auto& each : text->statements) names.add(each, identity);
    };
    if (work.request.items.empty()) add(work.request.facts);
    for (const auto& item : work.request.items) {
        if (item.statement && item.type == 'P') add_snapshot(item.facts());
        if (!item.statement || (item.type != 'B' && item.type != 'E')) continue;
        add(item.bound_statement()->facts);
        names.add(std::span<const routing::assignment>{item.bound_statement()->bound_assignments},
                  identity);
        for (const auto& each : item.bound_statement()->bound_names) names.add(each, identity);
    }
    pins |= has_begun && keeps_snapshot && has_query;
    return pins && !server.custom_names.is_subset_of(names);
}

void add_defined(session_state& session, server_connection& server, std::string_view name)
{
    session.record.custom_names.add(name, session.client.identity());
    server.custom_names.add(name, session.client.identity());
}

task<> confirm_names_on(session_state& session, server_connection& server)
{
    const auto candidates = std::exchange(server.unconfirmed_names, {});
    if (candidates.is_subset_of(server.custom_names) &&
        candidates.is_subset_of(session.record.custom_names))
        co_return;
    session.record.custom_names.add_unknown(candidates);
    server.custom_names.add_unknown(candidates);
    const auto names = candidates.known();
    if (names.empty()) co_return;

    std::string sql;
    for (const auto name : names) {
        sql.append(sql.empty() ? "SELECT pg_catalog.concat(" : ", ");
        sql.append("pg_catalog.current_setting('").append(name).append("', true) IS NOT NULL");
    }
    sql += ')';
    const auto result = co_await run_internal(session, server, sql);
    const auto answer = result.value();  // t or f for each name
    if (!result || answer.size() != names.size()) co_return add_defined(session, server, {});
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (answer[i] == 't') add_defined(session, server, names[i]);
    }
}

/// Records the OIDs of the roles that the session has just set by name. A replay then finds the
/// same roles after ALTER ROLE ... RENAME. Call it outside of transactions.
runtime::task<> bind_roles(session_state& session)
{
    auto& settings = session.record.settings;
    auto* const server = session.checkout.main_connection();
    // Unknown code may have set another role than the recorded one.
    if (!server || session.checkout.is_exclusive || !settings.has_role_by_name() ||
        !settings.is_certain() || server->settings_version != settings.version() ||
        !server->is_at_rest() || server->residue.has(residue::unknown_state))
        co_return;
    constexpr std::string_view sql =
        "SELECT pg_catalog.concat("
        "pg_catalog.to_regrole(pg_catalog.quote_ident(session_user))::pg_catalog.oid, ' ',"
        " CASE WHEN pg_catalog.textne(pg_catalog.current_setting('role'), 'none')"
        " THEN pg_catalog.to_regrole(pg_catalog.quote_ident(current_user))::pg_catalog.oid END)"
        // The replay needs set_config(), which an administrator may have revoked.
        " WHERE pg_catalog.has_function_privilege('public', 2078::pg_catalog.oid, 'EXECUTE')";
    const auto result = co_await run_internal(session, *server, sql);
    if (!result) co_return;
    const auto oids = result.value();
    const auto blank = oids.find(' ');
    settings.bind_role("session_authorization", oids.substr(0, blank));
    settings.bind_role("role", oids.substr(blank + 1));
    server->settings = settings.link_settings();
}

}  // namespace

bool cannot_see_custom_settings(const transaction& transaction, const session_work& work)
{
    const bool has_begun = is_in_transaction(transaction, work);
    // While a catalog lookup is missing (`question`), set_config() pins the transaction to its
    // connection.
    if (has_begun && (work.request.question || leaves_portal(work))) return false;
    const auto cannot_observe = [has_begun](const routing::query_facts_ptr& facts) {
        return facts && ignores_custom_names(*facts, has_begun);
    };
    if (work.request.items.empty()) return cannot_observe(work.request.facts);
    // The unknown rest of the request goes to the same connection.
    if (!work.request.has_end) return false;
    return std::ranges::all_of(work.request.items, [&](const request_message& item) {
        const bool only_prepares = !has_begun && item.type != 'B' && item.type != 'E';
        if (item.facts() && only_prepares) return true;
        if (item.facts() &&
            (item.facts()->if_assigned || item.facts()->first().only_defines_settings) &&
            (item.type == 'P' || item.type == 'D'))
            return true;
        if (item.statement) return cannot_observe(item.bound_statement()->facts);
        return item.type != 'F' && (item.type != 'E' || !has_begun);  // an Execute may run a cursor
    });
}

bool has_run_only_settings(const session_state& session, const server_connection& server)
{
    const auto& record = session.record;
    return session.transaction.status() != 'I' && session.is_main(server) &&
           server.node() == session.cluster().view->primary &&
           !must_keep_connection(session, server) && record.settings.is_certain() &&
           !session.writes.may_exist() && !uses_earlier_portal(session.work()) &&
           !record.settings.has_savepoint() && !record.tracker.modes().has_snapshot;
}

bool needs_portal_on(const session_work& work, int node)
{
    return work.portals.has_named_on(node) || uses_earlier_portal(work);
}

bool only_defines_custom_settings(session_state& session)
{
    const auto& work = session.work();
    if (!work.request.facts || work.request.facts->is_multi()) return false;
    const auto& facts = work.request.facts->first();
    if (!facts.only_calls_set_config || facts.keeps_custom_setting ||
        (facts.relations.empty() && !facts.calls_unknown_function) ||
        routing::reads_settings(facts))
        return false;
    if (!work.request.items.empty() && (!work.request.is_single_statement || leaves_portal(work)))
        return false;
    const auto* const known = applicable_facts_of(session, work.request.facts);
    return known && !known->has_unresolved_name && known->missing_relations.empty() &&
           !known->code_may_read_setting;
}

bool exposes_foreign_settings(const session_state& session, const server_connection& server,
                              bool only_defines)
{
    if (session.checkout.is_exclusive || server.ledger.awaits_sync() ||
        session.client.settings->allow_empty_custom_settings ||
        server.custom_names.is_subset_of(session.record.custom_names)) {
        return false;
    }
    // A request in a failed transaction may end it and continue, or pin the session to its
    // connection.
    if (session.transaction.status() == 'E' && !has_run_only_settings(session, server))
        return false;
    return !(only_defines || cannot_see_custom_settings(session.transaction, session.work())) ||
           would_pin_to_foreign_settings(session, server);
}

task<custom_settings::known_ptr> query_custom_settings(session_state& session,
                                                       server_connection& server)
{
    auto& settings = session.client.catalog().settings;
    const auto began = clock::now();
    if (auto known = settings.find(began)) co_return known;
    const auto result = co_await run_internal(session, server, routing::queries::setting_sources,
                                              query_purpose::catalog_lookup);
    co_return result ? settings.add_scan_result(result.rows, began) : nullptr;
}

bool may_have_unlisted_settings(const custom_settings::known& names,
                                const server_connection& server)
{
    return (names.are_too_many && !routing::is_unlikely(server.residue.uncertainty())) ||
           (names.has_computed_name &&
            server.residue.uncertainty() >= routing::uncertainty::unseen_function);
}

task<bool> confirm_names(session_state& session)
{
    session.effects.confirm_names();
    for (std::size_t i = 0; i < session.checkout.connections.size(); ++i)
        co_await confirm_names_on(session, *session.checkout.connections[i]);
    co_await bind_roles(session);
    co_return true;
}

task<custom_settings::known_ptr> discover_custom_settings(session_state& session,
                                                          server_connection& server)
{
    if (!server.unconfirmed_names.is_empty()) co_await confirm_names_on(session, server);
    const bool has_run_code = server.residue.remove(residue::names_by_code);
    if (!server.residue.remove(residue::names_by_triggers) && !has_run_code) co_return nullptr;
    auto known = co_await query_custom_settings(session, server);
    const std::string query = known ? known->names_sql : "";
    if (!known || known->are_too_many || may_have_unlisted_settings(*known, server))
        add_defined(session, server, {});
    if (query.empty()) co_return known;
    const auto defined = (co_await run_state_query(session, server, query)).value_or("");
    for (std::string_view rest = defined; !rest.empty();) {
        const auto name = rest.substr(0, rest.find('\x01'));
        add_defined(session, server, name);
        rest.remove_prefix(std::min(name.size() + 1, rest.size()));
    }
    co_return known;
}

void expect_computed_names(session_state& session)
{
    const auto expect = [&session](const routing::query_facts_ptr& text) {
        if (!text || !text->runs_hidden_code) return;
        if (const auto* const known = facts_of(session, text); known && known->computes_local_name)
            session.record.custom_names.add_computed_locally();
    };
    if (session.work().request.items.empty()) expect(session.work().request.facts);
    for (const auto& item : session.work().request.items) {
        if (item.statement) expect(item.facts());
    }
}

}  // namespace pgtorii::core
