#include "routing/effects/verdict.hpp"

#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::routing {

namespace {

/// Statements that evaluate expressions, and so run whatever is behind their names.
bool evaluates(statement_kind kind)
{
    switch (kind) {
    case statement_kind::select:
    case statement_kind::insert:
    case statement_kind::update:
    case statement_kind::delete_:
    case statement_kind::merge:
    case statement_kind::copy_to:
    case statement_kind::copy_from:
    case statement_kind::copy_file:
    case statement_kind::declare_cursor:
    case statement_kind::explain:
    case statement_kind::execute:
    case statement_kind::call: return true;
    default: return false;
    }
}

/// Whether it uses a name that may belong to a user.
bool has_open_names(const statement_facts& facts)
{
    const auto is_open = [](std::string_view name) { return !name.starts_with("pg_catalog."); };
    return facts.asks_functions || !facts.operators.empty() || !facts.cast_types.empty() ||
           !facts.targets.empty() || !facts.fields.empty() || !facts.symbols.empty() ||
           std::ranges::any_of(facts.relations, is_open);
}

bool has_any(const std::vector<std::string>& names, std::initializer_list<std::string_view> wanted)
{
    return std::ranges::any_of(names, [wanted](std::string_view each) {
        return std::ranges::find(wanted, each.substr(each.rfind('.') + 1)) != wanted.end();
    });
}

/// By builtin functions, and by those of dblink.
unsigned state_of_functions(const statement_facts& facts)
{
    unsigned state = 0;
    if (facts.takes_advisory_lock) state |= verdict::advisory_locks;
    if (facts.takes_numbers) state |= verdict::sequence_values;
    if (facts.calls_set_config) {
        state |= verdict::settings;
        for (const auto& name : facts.told_settings) {
            if (name.empty() || is_namespace_setting(name)) state |= verdict::namespace_;
            if (name == "seed") state |= verdict::random_seed;
        }
    }
    if ((facts.is_read && facts.kind == statement_kind::select) || is_set_by_select(facts))
        return state;
    if (has_any(facts.functions, {"setseed"})) state |= verdict::random_seed;
    if (has_any(facts.functions, {"dblink_connect", "dblink_connect_u"}))
        state |= verdict::connections;
    if (has_any(facts.functions,
                {"pg_backup_start", "pg_start_backup", "pg_create_physical_replication_slot",
                 "pg_create_logical_replication_slot", "pg_copy_physical_replication_slot",
                 "pg_copy_logical_replication_slot", "pg_replication_origin_session_setup",
                 "pg_replication_origin_xact_setup", "pg_replication_origin_session_reset"})) {
        state |= verdict::process_state;
    }
    return state;
}

/// The session state that the text shows.
std::uint16_t state_of_text(const statement_facts& facts)
{
    unsigned state = facts.functions.empty() ? 0 : state_of_functions(facts);
    if (facts.change != setting_change::none) state |= verdict::recorded_settings;
    if (facts.change == setting_change::set && facts.name == "seed") state |= verdict::random_seed;
    if (facts.keeps_custom_setting) state |= verdict::custom_settings;
    if (facts.creates_temp) state |= verdict::temporary_tables;
    if (facts.holds_cursor) state |= verdict::held_cursors;
    if (facts.kind == statement_kind::listen) state |= verdict::listening;
    if (facts.kind == statement_kind::load) state |= verdict::library;
    // UPDATE pg_settings is SET.
    if (has_any(facts.targets, {"pg_settings"})) state |= verdict::settings | verdict::namespace_;
    return static_cast<std::uint16_t>(state);
}

/// Of the code of users that the catalog knows to run.
verdict of_code(const statement_facts& facts, const catalog_facts& catalog)
{
    verdict found{.doubt = catalog.leaves_state ? doubt::function : doubt::code_of_table,
                  .runs_code = true};
    if (catalog.sets_state) found.state |= verdict::set_by_code;
    // The study has resolved the names in the code as they were before this statement.
    const bool moves_names = (state_of_text(facts) & verdict::namespace_) != 0;
    // A user's own set_config() may have been called instead of the one that is recorded.
    if (!catalog.code_is_clean || moves_names || is_set_by_select(facts)) return found;
    found.doubt = doubt::none;
    found.catalog = catalog_effect::none;
    found.state = catalog.code_takes_numbers ? verdict::sequence_values : 0;
    // The code of a cursor runs at FETCH, when its names may resolve to something else.
    const bool runs_later = facts.kind == statement_kind::declare_cursor || catalog.uses_cursor;
    if (catalog.code_is_read_only && !runs_later) found.writes = extent::nothing;
    return found;
}

/// Returns true if a writing statement may fire the action of a foreign key.
bool may_cascade(const statement_facts& facts, const catalog_facts& catalog)
{
    if (facts.has_modifying_with) return catalog.passes_writes_on;
    switch (facts.kind) {
    case statement_kind::copy_from:
    case statement_kind::copy_file: return false;
    case statement_kind::insert: return facts.updates_on_conflict && catalog.passes_updates_on;
    case statement_kind::update: return catalog.passes_updates_on;
    default: return catalog.passes_writes_on;
    }
}

bool only_reads(const statement_facts& facts, const catalog_facts* catalog)
{
    if (is_set_by_select(facts)) return true;
    if (catalog &&
        (catalog->calls_volatile_function || catalog->locks_rows || catalog->uses_cursor))
        return false;
    const bool is_query = facts.kind == statement_kind::select ||
                          facts.kind == statement_kind::copy_to ||
                          facts.kind == statement_kind::execute;
    return facts.is_read || (is_query && !facts.has_row_lock && !facts.has_into &&
                             !facts.has_modifying_with && !facts.calls_writing_function);
}

verdict of_query(const statement_facts& facts, const catalog_facts* catalog)
{
    if (facts.runs_texts) return {};
    if (!catalog && has_open_names(facts)) {
        return {.doubt = facts.calls_unknown_function ? doubt::function : doubt::no_facts};
    }
    auto found = verdict::harmless();
    found.touches_data = !facts.is_read && !is_set_by_select(facts);
    found.only_reads = only_reads(facts, catalog);
    if (!catalog) {
        if (!facts.relations.empty()) found.reads = extent::database;
        return found;
    }
    const bool writes = writes_rows(facts) && !facts.is_read;  // not EXPLAIN without ANALYZE
    const auto named = catalog->tables_are_all ? extent::tables : extent::database;
    if (!facts.relations.empty()) found.reads = named;
    if (facts.calls_unknown_function) found.reads = extent::database;
    if (writes) {
        const bool cascades = may_cascade(facts, *catalog);
        found.may_write_unlogged = catalog->reads_unlogged_table;
        found.writes = cascades || catalog->reads_foreign_table ? extent::database : named;
        if (cascades && catalog->has_deep_cascade)
            found.add({.doubt = doubt::code_of_table, .runs_code = true});
        const bool may_use_defaults = facts.uses_defaults || cascades || catalog->writing_runs_code;
        if (catalog->numbers_rows && may_use_defaults) found.state |= verdict::sequence_values;
    }
    if (catalog->leaves_state || catalog->reading_runs_code ||
        (writes && catalog->writing_runs_code)) {
        found.add(of_code(facts, *catalog));
    }
    if (catalog->has_unresolved_name) found.add({.doubt = doubt::unresolved_name});
    return found;
}

verdict of_definition(const statement_facts& facts)
{
    if (!facts.creates_temp) {
        // TRUNCATE names relations and keeps the schema. Its triggers count as any unknown code.
        const bool is_local = !facts.changes_schema && !facts.relations.empty();
        return {.writes = is_local ? extent::database : extent::cluster,
                .catalog = facts.changes_schema ? catalog_effect::changes : catalog_effect::unknown,
                .doubt = facts.calls_unknown_function ? doubt::function : doubt::event_trigger};
    }
    // DROP may name permanent objects beside the temporary one, and a query may run anything.
    if (facts.relations.empty() || facts.creates_from_query || facts.calls_unknown_function)
        return {.doubt = doubt::event_trigger};
    return {.state = 0, .catalog = catalog_effect::none, .doubt = doubt::none};
}

/// PostgreSQL restores the settings after the expressions of indexes and statistics have run.
verdict of_maintenance(const statement_facts& facts, const catalog_facts* catalog)
{
    verdict found{.state = 0, .doubt = doubt::none};
    const bool has_no_writing_code =
        catalog && !catalog->has_unresolved_name && !catalog->reads_foreign_table &&
        (!runs_code(*catalog) || (catalog->code_is_clean && catalog->code_is_read_only));
    if (facts.keeps_rows && (facts.relations.empty() || has_no_writing_code))
        found.writes = extent::nothing;
    return found;
}

verdict by_kind(const statement_facts& facts, const catalog_facts* catalog)
{
    if (facts.effects_unknown) return {};
    if (evaluates(facts.kind)) return of_query(facts, catalog);
    auto found = verdict::harmless();
    switch (facts.kind) {
    case statement_kind::unparsed: return {.doubt = doubt::unparsed};
    case statement_kind::ddl:
    case statement_kind::other: return of_definition(facts);
    case statement_kind::maintenance: return of_maintenance(facts, catalog);
    // The code of the transaction has run elsewhere.
    case statement_kind::commit_prepared: return {.state = 0, .doubt = doubt::none};
    // The statement that opened the cursor has accounted for the code in its query.
    case statement_kind::cursor:
        return {.writes = extent::nothing,
                .state = 0,
                .catalog = catalog_effect::none,
                .doubt = doubt::none};
    case statement_kind::prepare_transaction:
    case statement_kind::notify:
    case statement_kind::load: found.touches_data = true; [[fallthrough]];
    case statement_kind::lock:
    case statement_kind::listen:
    case statement_kind::discard:
    case statement_kind::set_constraints: found.only_reads = false; return found;
    default: return found;
    }
}

/// After it, names in the same text may resolve to something else than the catalog was asked for.
bool moves_names(const statement_facts& facts, const verdict& found)
{
    const bool sets =
        facts.change != setting_change::none &&
        (facts.change == setting_change::reset_all || facts.change == setting_change::discard_all ||
         is_namespace_setting(facts.name) ||
         std::ranges::any_of(facts.assignments, is_namespace_setting, &assignment::name));
    // These end or undo a SET LOCAL.
    const bool ends = facts.kind == statement_kind::commit ||
                      facts.kind == statement_kind::rollback ||
                      facts.kind == statement_kind::prepare_transaction ||
                      facts.kind == statement_kind::rollback_to_savepoint;
    return sets || ends || found.catalog != catalog_effect::none ||
           found.leaves(verdict::namespace_ | verdict::temporary_tables | verdict::anything);
}

bool executes(const statement_facts& facts)
{
    return facts.kind == statement_kind::execute || !facts.executed.empty();
}

/// The session's record does not hold what EXECUTE sets.
verdict as_executed(verdict prepared)
{
    if (prepared.leaves(verdict::recorded_settings))
        prepared.state |= verdict::settings | verdict::namespace_;
    return prepared;
}

/// Of what a statement runs by name.
verdict of_named(const statement_facts& facts, const verdict_by_name& by_name)
{
    auto found = verdict::harmless();
    const auto execute = [&](const std::string& name) {
        found.add(by_name ? as_executed(by_name(statement_kind::execute, name)) : verdict{});
    };
    if (facts.kind == statement_kind::execute) execute(facts.name);
    for (const auto& name : facts.executed) execute(name);
    if (facts.kind == statement_kind::cursor && !facts.name.empty() && by_name)
        found.add(by_name(facts.kind, facts.name));
    return found;
}

std::string words_of(extent which, const std::vector<std::string>& tables)
{
    if (which == extent::cluster) return "unknown, in any database";
    if (which == extent::database) return "unknown";
    if (which == extent::nothing || tables.empty()) return "no table";
    constexpr std::size_t shown_max = 10;
    std::string words;
    for (std::size_t i = 0; i < std::min(tables.size(), shown_max); ++i)
        words.append(i == 0 ? "" : ", ").append(tables[i]);
    if (tables.size() > shown_max)
        words += " and " + std::to_string(tables.size() - shown_max) + " more";
    return words;
}

std::string_view words_of(doubt why)
{
    switch (why) {
    case doubt::no_facts:
        return "the names in the statement have not been looked up in the catalog";
    case doubt::unresolved_name: return "a name was not found in the catalog";
    case doubt::event_trigger: return "the statement may fire triggers";
    case doubt::code_of_table: return "a table or view runs code that may have any effect";
    case doubt::function: return "a function may have any effect";
    case doubt::unparsed: return "the text could not be parsed";
    default: return "the statement runs code that cannot be analyzed";
    }
}

std::string words_of_state(const verdict& found)
{
    if (found.leaves(verdict::anything)) return "unknown: " + std::string{words_of(found.doubt)};
    constexpr std::pair<unsigned, std::string_view> parts[] = {
        {verdict::recorded_settings | verdict::settings | verdict::custom_settings, "settings"},
        {verdict::temporary_tables, "temporary tables"},
        {verdict::listening, "LISTEN"},
        {verdict::advisory_locks, "advisory locks"},
        {verdict::held_cursors, "a cursor WITH HOLD"},
        {verdict::sequence_values, "sequence values"},
        {verdict::random_seed, "the seed of random()"},
        {verdict::process_state | verdict::library, "state of the server process"},
        {verdict::connections, "dblink connections"}};
    std::string words;
    for (const auto& [bits, name] : parts) {
        if (found.leaves(bits)) words.append(words.empty() ? "" : ", ").append(name);
    }
    return words.empty() ? "unchanged" : words;
}

}  // namespace

void verdict::add(const verdict& more)
{
    reads = std::max(reads, more.reads);
    writes = std::max(writes, more.writes);
    state |= more.state;
    catalog = std::max(catalog, more.catalog);
    doubt = std::max(doubt, more.doubt);
    touches_data |= more.touches_data;
    runs_code |= more.runs_code;
    only_reads &= more.only_reads;
    may_write_unlogged |= more.may_write_unlogged;
    tables.insert(tables.end(), more.tables.begin(), more.tables.end());
}

verdict verdict_of(const statement_facts& statement, const catalog_facts* catalog)
{
    auto found = by_kind(statement, catalog);
    found.state |= state_of_text(statement);
    // SELECT INTO, and texts that may hold any statement.
    if (statement.changes_schema) {
        found.writes = extent::cluster;
        found.catalog = catalog_effect::changes;
    }
    return found;
}

verdict verdict_of(const query_facts& text, const catalog_facts* catalog,
                   const verdict_by_name& by_name)
{
    auto all = verdict::harmless();
    if (catalog) all.tables = catalog->tables;
    // The statements before this one leave the meaning of names alone.
    std::size_t holding_count = text.statements.size();
    bool has_executed = false;
    for (std::size_t i = 0; i < text.statements.size(); ++i) {
        const auto& each = text.statements[i];
        const auto found = verdict_of(each, i < holding_count && !has_executed ? catalog : nullptr);
        const bool renames =
            each.kind == statement_kind::prepare || each.kind == statement_kind::deallocate;
        if (renames || moves_names(each, found)) holding_count = std::min(holding_count, i + 1);
        has_executed |= executes(each);
        all.add(found);
    }
    // Last, since `by_name` may ask the catalog, which ends the life of `catalog`.
    for (std::size_t i = 0; i < text.statements.size(); ++i) {
        const auto& each = text.statements[i];
        if (each.kind == statement_kind::prepare && each.inner && has_executed)
            all.add(as_executed(verdict_of(each.inner->first(), nullptr)));
        if (!executes(each) && each.kind != statement_kind::cursor) continue;
        const auto found = of_named(each, by_name);
        all.add(found);
        if (i >= holding_count && executes(each)) all.add({.doubt = doubt::no_facts});
        if (moves_names(each, found)) holding_count = std::min(holding_count, i + 1);
    }
    return all;
}

bool needs_catalog(const query_facts& text)
{
    return std::ranges::any_of(text.statements, [](const statement_facts& each) {
        return (evaluates(each.kind) || each.keeps_rows) && !each.effects_unknown &&
               has_open_names(each);
    });
}

std::vector<std::string> lines_of(const verdict& found)
{
    constexpr std::array<std::string_view, 3> effects{"unchanged", "unknown", "changed"};
    return {"Reads: " + words_of(found.reads, found.tables),
            "Writes: " + words_of(found.writes, found.tables),
            "Session state: " + words_of_state(found),
            "Catalog: " + std::string{effects.at(static_cast<std::size_t>(found.catalog))}};
}

}  // namespace pgtorii::routing
