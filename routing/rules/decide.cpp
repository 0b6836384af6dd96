// The rules of routing in their order: one table, walked by decide() up to the first objection and
// by explain() to the end.

#include "routing/rules/decision.hpp"

#include "routing/effects/statement_effects.hpp"
#include "routing/rules/choose_node.hpp"
#include "routing/rules/rules.hpp"
#include "routing/rules/written_table_clock.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

namespace pgtorii::routing {

namespace {

using sk = statement_kind;
using config::write_effect;

/// What is asked, with the parts that most rules look at.
struct question {
    const query_facts& facts;
    const session_traits& session;
    const ha::cluster_view& view;
    const routing::rules& rules;
    const statement_facts& statement;
    /// What runs: of PREPARE, EXECUTE and DEALLOCATE the prepared statement; null: not known.
    const statement_facts* work;

    write_effect mode;
    bool is_adaptive;
    /// A query whose content is judged. COPY TO is judged as a SELECT is, and so are PREPARE and
    /// EXECUTE: Pgpool-II lets such statements fail on a standby. DEALLOCATE reads nothing.
    bool is_query;

    /// A table that is read, or lies below a view that is, for which `is_wanted` holds, or may.
    template <class Predicate>
    bool reads_any(Predicate is_wanted) const
    {
        if (!is_query) return false;
        if (std::any_of(work->relations.begin(), work->relations.end(), is_wanted)) return true;
        const auto* const catalog = session.catalog;
        const auto may_be_wanted = [&](const std::string& table) {
            return is_wanted(table) ||
                   (catalog->names_are_converted && std::ranges::any_of(table, is_high));
        };
        return catalog != nullptr &&
               (!catalog->tables_are_all || std::ranges::any_of(catalog->tables, may_be_wanted));
    }
};

bool is_pgtorii_command(statement_kind kind)
{
    return kind == sk::pool_show || kind == sk::pgpool_show || kind == sk::pgpool_set ||
           kind == sk::pgpool_reset || kind == sk::pgpool_cache_delete || kind == sk::explain_route;
}

bool names_prepared(const statement_facts& statement)
{
    return statement.kind == sk::execute || statement.kind == sk::deallocate;
}

/// EXECUTE p(f()).
bool calls_in_arguments(const statement_facts& execute)
{
    return execute.calls_writing_function || execute.calls_unknown_function;
}

const statement_facts* content_of(const query_facts& facts)
{
    const auto& statement = facts.first();
    if (statement.kind != sk::prepare) return &statement;
    return statement.inner ? &statement.inner->first() : nullptr;
}

const statement_facts* work_of(const query_facts& facts, const query_facts* prepared)
{
    if (!names_prepared(facts.first())) return content_of(facts);
    return prepared == nullptr ? nullptr : content_of(*prepared);
}

// Each rule answers read_balanced when it has no objection.

reason own_command(const question& asked)
{
    return is_pgtorii_command(asked.statement.kind) ? reason::local_command : reason::read_balanced;
}

reason parsed(const question& asked)
{
    return asked.statement.kind == sk::unparsed || asked.statement.is_long ? reason::unparsed
                                                                           : reason::read_balanced;
}

reason single_statement(const question& asked)
{
    return asked.facts.is_multi() ? reason::multi_statement : reason::read_balanced;
}

reason known_statement(const question& asked)
{
    const bool is_unknown = asked.statement.kind == sk::execute && asked.work == nullptr;
    return is_unknown ? reason::prepared_unknown : reason::read_balanced;
}

reason row_locks(const question& asked)
{
    if (!asked.is_query) return reason::read_balanced;
    const bool is_below = asked.session.catalog != nullptr && asked.session.catalog->locks_rows;
    return asked.work->has_row_lock || is_below ? reason::row_lock : reason::read_balanced;
}

reason modifying_with(const question& asked)
{
    const bool modifies = asked.is_query && asked.work->has_modifying_with;
    return modifies ? reason::data_modifying_with : reason::read_balanced;
}

reason kind(const question& asked)
{
    auto where = asked.statement.destination;
    if (names_prepared(asked.statement) && asked.work != nullptr) where = asked.work->destination;
    return where == destination::balanced ? reason::read_balanced : reason::statement_kind;
}

reason balancing(const question& asked)
{
    return asked.rules.is_balancing() ? reason::read_balanced : reason::load_balance_off;
}

reason pins(const question& asked)
{
    if (asked.session.password_unknown) return reason::password_unknown;
    return asked.session.session_pinned ? reason::session_pinned : reason::read_balanced;
}

reason failure(const question& asked)
{
    return asked.session.transaction_failed ? reason::transaction_failed : reason::read_balanced;
}

reason judge_isolation(const session_traits& session, const rules& rules)
{
    auto level = session.default_isolation;
    if (session.in_transaction && session.transaction_isolation != isolation::unspecified) {
        level = session.transaction_isolation;
    }
    // A standby refuses serializable. At repeatable read all statements of a transaction must see
    // one snapshot.
    if (level == isolation::serializable) return reason::transaction_isolation;
    if (level != isolation::repeatable_read || !session.in_transaction ||
        session.has_standby_snapshot)
        return reason::read_balanced;
    if (!session.transaction_read_only) return reason::transaction_isolation;
    if (!rules.balances_repeatable_read()) return reason::repeatable_read_only;
    return session.is_remembered_transaction ? reason::remembered_transaction
                                             : reason::read_balanced;
}

reason isolation_level(const question& asked)
{
    return judge_isolation(asked.session, asked.rules);
}

reason schema_changes(const question& asked)
{
    const bool has_ddl = asked.session.in_transaction && asked.session.transaction_has_ddl;
    return has_ddl ? reason::transaction_ddl : reason::read_balanced;
}

/// disable_load_balance_on_write, but for the tables of the dml_adaptive modes.
reason judge_writes(const session_traits& session, const rules& rules)
{
    const auto mode = rules.parameters().disable_load_balance_on_write;
    if (session.has_standby_snapshot) return reason::read_balanced;
    if (mode == write_effect::always && session.session_written) return reason::session_written;
    if (!session.in_transaction || mode == write_effect::off) return reason::read_balanced;
    if (mode == write_effect::dml_adaptive || mode == write_effect::dml_adaptive_global) {
        const bool is_everything = session.written != nullptr && session.written->is_everything();
        return is_everything ? reason::transaction_written : reason::read_balanced;
    }
    if (session.transaction_written) {
        if (!session.transaction_has_only_set) return reason::transaction_written;
        if (session.why_not_shareable == reason::transaction_savepoint)
            return reason::transaction_savepoint;
        if (!session.transaction_read_only ||
            !rules.balances_whole_read_only(session.transaction_isolation))
            return reason::transaction_setting;
    }
    const bool lasts = mode == write_effect::trans_transaction;
    return lasts && session.session_transaction_written ? reason::session_written
                                                        : reason::read_balanced;
}

reason writes(const question& asked)
{
    return judge_writes(asked.session, asked.rules);
}

reason judge_sharing(const session_traits& session, const rules& rules)
{
    if (!session.transaction_shareable) return session.why_not_shareable;
    const bool may_share =
        session.transaction_read_only || rules.parameters().load_balance_read_write_transactions;
    return may_share ? reason::read_balanced : reason::transaction_may_write;
}

reason shared_transaction(const question& asked)
{
    const auto& session = asked.session;
    if (!session.in_transaction) return reason::read_balanced;
    if (const auto why = judge_sharing(session, asked.rules); why != reason::read_balanced)
        return why;
    // At READ COMMITTED even a READ ONLY transaction may need the primary later, so the primary's
    // time counts.
    const bool has_one_server = session.transaction_isolation == isolation::repeatable_read;
    return !has_one_server && reads_transaction_time(asked.facts, session)
               ? reason::transaction_time
               : reason::read_balanced;
}

reason start_of_text(const question& asked)
{
    const bool applies = asked.statement.kind == sk::select || asked.statement.kind == sk::empty;
    return applies && !asked.rules.is_read_by_text(asked.facts) ? reason::text_rule
                                                                : reason::read_balanced;
}

/// Returns true for the lookups of schemas and types that drivers and frameworks run on each new
/// connection. Only DDL writes these catalogs, so causal reads cover them. pg_dump must not begin
/// on a standby.
bool is_balanced_lookup(const question& asked)
{
    const auto is_of_types = [](std::string_view name) {
        if (name.starts_with("pg_catalog.")) name.remove_prefix(name.find('.') + 1);
        return name == "pg_namespace" || name == "pg_type" || name == "pg_enum" ||
               name == "pg_range";
    };
    return asked.rules.balances_whole_read_only(isolation::read_committed) &&
           asked.work->functions.empty() &&
           std::ranges::all_of(asked.work->relations, is_of_types) &&
           (asked.session.transaction_isolation != isolation::repeatable_read ||
            asked.session.has_standby_snapshot);
}

reason system_catalogs(const question& asked)
{
    if (!asked.is_query) return reason::read_balanced;
    const auto* const catalog = asked.session.catalog;
    const bool reads =
        asked.work->reads_system_catalog || (catalog != nullptr && catalog->reads_system_catalog);
    return reads && !is_balanced_lookup(asked) ? reason::system_catalog : reason::read_balanced;
}

/// What a standby would tell of itself: whether it is the primary, its counters, its sequences,
/// which run ahead by what it has logged for them.
reason server_state(const question& asked)
{
    const auto* const catalog = asked.session.catalog;
    const bool asks = asked.statement.asks_of_server ||
                      (asked.is_query && (asked.work->asks_of_server ||
                                          (catalog != nullptr && catalog->asks_of_server)));
    return asks ? reason::asks_of_server : reason::read_balanced;
}

/// FETCH goes to the primary, so cursors that it may name are there.
reason cursors(const question& asked)
{
    const auto* const catalog = asked.session.catalog;
    const bool uses_one = asked.is_query && catalog != nullptr && catalog->uses_cursor;
    return uses_one ? reason::cursor : reason::read_balanced;
}

reason temporary_tables(const question& asked)
{
    if (!asked.is_query) return reason::read_balanced;
    const auto* const catalog = asked.session.catalog;
    const bool is_checked =
        asked.rules.parameters().check_temp_table == config::temp_table_check::catalog;
    const bool reads = asked.work->reads_temp_schema ||
                       (is_checked && catalog != nullptr && catalog->reads_temporary_table);
    return reads ? reason::temporary_table : reason::read_balanced;
}

reason unlogged_tables(const question& asked)
{
    const auto* const catalog = asked.session.catalog;
    const bool reads = asked.is_query && asked.rules.parameters().check_unlogged_table &&
                       catalog != nullptr && catalog->reads_unlogged_table;
    return reads ? reason::unlogged_table : reason::read_balanced;
}

reason query_patterns(const question& asked)
{
    const auto* const prepared = asked.session.prepared;
    const bool matches =
        asked.facts.matches_query_pattern ||
        (names_prepared(asked.statement) && prepared != nullptr && prepared->matches_query_pattern);
    return asked.is_query && matches ? reason::query_pattern : reason::read_balanced;
}

reason functions(const question& asked)
{
    if (!asked.is_query) return reason::read_balanced;
    // Arguments of EXECUTE; the catalog is asked for what was prepared only.
    if (names_prepared(asked.statement) && calls_in_arguments(asked.statement)) {
        return reason::writing_function;
    }
    const auto* const catalog = asked.session.catalog;
    const auto by_volatility = asked.rules.judge_functions(*asked.work, catalog);
    if (by_volatility != reason::read_balanced || catalog == nullptr || !runs_code(*catalog))
        return by_volatility;
    // What code sets on a standby is found by asking that server, and brought to the others. That
    // can be done only between transactions, and only for settings.
    const auto found = effects_of(*asked.work, catalog);
    // The function lists vouch only for the functions that the query names.
    const bool is_unvouched = catalog->calls_volatile_function &&
                              (catalog->reading_runs_code || !asked.work->calls_unknown_function);
    const bool may_set =
        found.leaves(statement_effects::set_by_code) ||
        ((asked.session.in_transaction || asked.session.in_pipeline || is_unvouched) &&
         (found.leaves(statement_effects::anything) ||
          (found.runs_code && catalog->runs_dynamic_sql)));
    return may_set ? reason::writing_function : reason::read_balanced;
}

/// The tables of dml_adaptive.
reason written_by_transaction(const question& asked)
{
    const auto* const written = asked.session.written;
    if (!asked.is_adaptive || !asked.session.in_transaction || written == nullptr ||
        written->is_empty()) {
        return reason::read_balanced;
    }
    const bool reads = asked.reads_any([&](const auto& name) { return written->contains(name); });
    return reads ? reason::table_written : reason::read_balanced;
}

/// And those of dml_adaptive_global.
reason written_by_others(const question& asked)
{
    const auto& session = asked.session;
    const auto* const known = session.table_clock;
    if (session.reads_table_under_ddl) return reason::table_written;
    if (asked.mode != write_effect::dml_adaptive_global || known == nullptr ||
        session.has_standby_snapshot) {
        return reason::read_balanced;
    }
    if (known->is_cold(session.now)) return reason::cold_start;
    if (!asked.is_query || asked.work->relations.empty()) return reason::read_balanced;
    const auto lifetime = asked.rules.write_lifetime(asked.view);
    const bool reads = known->is_everything_recent(session.database, session.now, lifetime) ||
                       asked.reads_any([&](const auto& name) {
                           return known->is_recent(session.database, name, session.now, lifetime);
                       });
    return reads ? reason::table_written : reason::read_balanced;
}

reason refusals(const question& asked)
{
    return asked.session.is_remembered_write ? reason::remembered_write : reason::read_balanced;
}

reason standbys(const question& asked)
{
    const auto& view = asked.view;
    const bool has_standby = std::ranges::any_of(
        view.nodes, [&](const auto& node) { return node.is_valid() && node.id != view.primary; });
    return has_standby ? reason::read_balanced : reason::no_standby;
}

/// A session whose node is the primary reads there without more ado.
reason delay(const question& asked)
{
    const auto& view = asked.view;
    const int id = asked.session.balanced_node;
    const bool is_node = id >= 0 && static_cast<std::size_t>(id) < view.nodes.size();
    if (!is_node || id == view.primary || asked.session.has_standby_snapshot)
        return reason::read_balanced;
    const auto& node = view.nodes[static_cast<std::size_t>(id)];
    if (!node.is_valid() || !asked.rules.is_late(node)) return reason::read_balanced;
    const bool has_better = asked.rules.parameters().prefer_lower_delay_standby &&
                            choose_least_delayed(view, asked.rules, 0) >= 0;
    return has_better ? reason::read_balanced : reason::replication_delay;
}

reason replayed_writes(const question& asked)
{
    return asked.session.is_not_replayed ? reason::not_replayed : reason::read_balanced;
}

/// The last one: it is asked only when nothing else decides.
reason catalog_answer(const question& asked)
{
    if (asked.session.catalog != nullptr || !asked.is_query) return reason::read_balanced;
    const auto* const written = asked.session.written;
    const bool wants_tables = asked.mode == write_effect::dml_adaptive_global ||
                              (asked.is_adaptive && written != nullptr && !written->is_empty());
    const bool is_missing =
        asked.rules.asks_catalog(*asked.work, wants_tables, asked.session.in_transaction);
    return is_missing ? reason::catalog_unknown : reason::read_balanced;
}

struct rule {
    std::string_view name;
    reason (*judge)(const question&);
    std::string_view no_objection;
    /// It looks at more than what is_plain_read() has looked at.
    bool is_of_session = false;
};

constexpr rule rule_table[] = {
    {"own commands", own_command, "not a pgtorii command"},
    {"parser", parsed, "the text could be parsed"},
    {"single statement", single_statement, "one statement"},
    {"prepared statement", known_statement, "no unknown prepared statement"},
    {"row locks", row_locks, "no rows are locked"},
    {"data-modifying WITH", modifying_with, "no WITH clause modifies data"},
    {"statement kind", kind, "statements of this kind may be balanced"},
    {"load_balance_mode", balancing, "load balancing is on", true},
    {"session state", pins, "no state that only one server connection has", true},
    {"failed transaction", failure, "not in a failed transaction", true},
    {"isolation level", isolation_level, "the isolation level allows a standby", true},
    {"schema changes", schema_changes, "the transaction has not changed the schema", true},
    {"disable_load_balance_on_write", writes, "no write to which this setting applies", true},
    {"shared transaction", shared_transaction, "no transaction, or one that a standby may join",
     true},
    {"start of the text", start_of_text, "the text starts like a read, or the rule does not apply"},
    {"system catalogs", system_catalogs, "no system catalog is read"},
    {"state of a server", server_state, "no server-specific state is read"},
    {"temporary tables", temporary_tables, "no temporary table is known to be read"},
    {"unlogged tables", unlogged_tables, "no unlogged table is known to be read"},
    {"primary_routing_query_pattern_list", query_patterns, "no pattern matches"},
    {"functions", functions, "no function is known to write"},
    {"cursors", cursors, "no function is known to leave a cursor open"},
    {"tables of the transaction", written_by_transaction,
     "no table written by the transaction is read", true},
    {"tables of other sessions", written_by_others, "no recently written table is read", true},
    {"refused statements", refusals, "no standby has refused the statement", true},
    {"standbys", standbys, "a standby is available", true},
    {"replication delay", delay, "within the threshold, or no threshold is set", true},
    {"replayed writes", replayed_writes, "no earlier write is waiting for replay", true},
    {"catalog", catalog_answer, "the lookup is done or not needed"},
};

constexpr std::size_t rule_count = std::size(rule_table);

/// The walk as one chain of tests: the compiler sees through the table, so that a rule costs what
/// it looks at.
template <bool IsPlainRead, std::size_t... Index>
reason first_objection(const question& asked, std::index_sequence<Index...>)
{
    auto found = reason::read_balanced;
    (void)(((!IsPlainRead || rule_table[Index].is_of_session) &&
            (found = rule_table[Index].judge(asked)) != reason::read_balanced) ||
           ...);
    return found;
}

question question_of(const query_facts& facts, const session_traits& session,
                     const ha::cluster_view& view, const rules& rules)
{
    const auto& statement = facts.first();
    const auto* const work = work_of(facts, session.prepared);
    const auto mode = rules.parameters().disable_load_balance_on_write;
    const bool is_adaptive =
        mode == write_effect::dml_adaptive || mode == write_effect::dml_adaptive_global;
    const bool is_query = work != nullptr && statement.kind != sk::deallocate &&
                          (work->kind == sk::select || work->kind == sk::copy_to);
    return {facts, session, view, rules, statement, work, mode, is_adaptive, is_query};
}

decision decision_of(reason why)
{
    switch (why) {
    case reason::read_balanced: return {target::balanced, why};
    case reason::local_command: return {target::local, why};
    default: return {target::primary, why};
    }
}

}  // namespace

const query_facts_ptr& content_of(const query_facts_ptr& facts)
{
    const auto& inner = facts->first().inner;
    return inner ? inner : facts;
}

bool reads_transaction_time(const query_facts& facts, const session_traits& session)
{
    const auto* const work = work_of(facts, session.prepared);
    return session.has_time_literal || facts.first().reads_transaction_time ||
           (work != nullptr && work->reads_transaction_time) ||
           (session.catalog != nullptr && session.catalog->reads_transaction_time);
}

bool may_share_transaction(const session_traits& session, const rules& rules)
{
    return !session.session_pinned && !session.transaction_failed && !session.transaction_has_ddl &&
           judge_isolation(session, rules) == reason::read_balanced &&
           judge_writes(session, rules) == reason::read_balanced &&
           judge_sharing(session, rules) == reason::read_balanced;
}

decision decide(const query_facts& facts, const session_traits& session,
                const ha::cluster_view& view, const rules& rules)
{
    const auto asked = question_of(facts, session, view, rules);
    constexpr std::make_index_sequence<rule_count> all;
    return decision_of(is_plain_read(facts, session.catalog) ? first_objection<true>(asked, all)
                                                             : first_objection<false>(asked, all));
}

std::vector<rule_verdict> explain(const query_facts& facts, const session_traits& session,
                                  const ha::cluster_view& view, const rules& rules)
{
    const auto asked = question_of(facts, session, view, rules);
    std::vector<rule_verdict> verdicts;
    verdicts.reserve(rule_count);
    bool is_decided = false;
    for (const auto& each : rule_table) {
        const auto why = each.judge(asked);
        const bool objects = why != reason::read_balanced;
        verdicts.push_back(
            {each.name, objects ? text_of(why) : each.no_objection, why, objects && !is_decided});
        if (each.judge == replayed_writes && !objects &&
            rules.parameters().causal_reads == config::causality::cluster)
            verdicts.back().finding = "a standby serves only after it has replayed all earlier "
                                      "commits (causal_reads = cluster)";
        is_decided = is_decided || objects;
    }
    if (!is_decided) verdicts.back().decides = true;
    return verdicts;
}

std::vector<std::string> lines_of(const decision& found, int node,
                                  const std::vector<rule_verdict>& verdicts)
{
    std::vector<std::string> lines;
    lines.reserve(verdicts.size() + 1);
    auto& head = lines.emplace_back("Route: ");
    head.append(name_of(found.target));
    if (node >= 0) head.append(" (node ").append(std::to_string(node)).append(1, ')');
    head.append(": ").append(text_of(found.reason));
    for (const auto& each : verdicts) {
        auto& line = lines.emplace_back(each.decides ? "-> " : "   ");
        line.append(each.rule).append(": ").append(each.finding);
    }
    return lines;
}

bool counts_as_write(const query_facts& facts, const rules& rules, const catalog_facts* catalog,
                     const query_facts* prepared)
{
    if (!facts.is_multi() && facts.first().kind == sk::select && !rules.is_read_by_text(facts)) {
        return true;
    }
    if (facts.is_multi()) {
        // Which of the statements these are about nobody can tell.
        catalog = nullptr;
        prepared = nullptr;
    }
    return std::any_of(facts.statements.begin(), facts.statements.end(), [&](const auto& each) {
        const auto* statement = &each;
        if (each.kind == sk::execute || each.kind == sk::prepare) {
            const bool is_known =
                each.kind == sk::prepare ? each.inner != nullptr : prepared != nullptr;
            if (!is_known || (each.kind == sk::execute && calls_in_arguments(each))) return true;
            statement = content_of(each.kind == sk::prepare ? *each.inner : *prepared);
            if (statement == nullptr) return true;
        }
        if (rules.is_exempt_command(each)) return false;
        if (each.kind == sk::set || is_set_by_select(each))
            return each.counts_as_write || !rules.may_balance_after(each);
        if (statement->kind != sk::select && statement->kind != sk::copy_to)
            return statement->counts_as_write;
        if (statement->has_row_lock || statement->has_into || statement->has_modifying_with) {
            return true;
        }
        const bool is_unknown = catalog == nullptr && statement->calls_unknown_function;
        return rules.judge_functions(*statement, catalog) != reason::read_balanced ||
               (is_unknown && !rules.has_function_lists());
    });
}

}  // namespace pgtorii::routing
