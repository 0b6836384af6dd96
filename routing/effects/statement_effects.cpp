#include "routing/effects/statement_effects.hpp"

#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::routing {

namespace {

/// Returns true for statements that evaluate expressions, and so can run user code.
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

/// Returns true if the statement has a name that may refer to a user-defined object.
bool may_name_user_objects(const statement_facts& facts)
{
    const auto may_be_user_defined = [](std::string_view name) {
        return !name.starts_with("pg_catalog.");
    };
    return facts.asks_functions || facts.block || !facts.operators.empty() || facts.uses_types() ||
           !facts.targets.empty() || !facts.fields.empty() || !facts.symbols.empty() ||
           std::ranges::any_of(facts.relations, may_be_user_defined);
}

bool has_any(const std::vector<std::string>& names, std::initializer_list<std::string_view> wanted)
{
    return std::ranges::any_of(names, [wanted](std::string_view each) {
        return std::ranges::contains(wanted, each.substr(each.rfind('.') + 1));
    });
}

/// Returns the session state that calls of built-in and dblink functions leave.
unsigned state_of_functions(const statement_facts& facts)
{
    unsigned state = 0;
    if (facts.takes_advisory_lock) state |= statement_effects::advisory_locks;
    if (facts.takes_numbers) state |= statement_effects::sequence_values;
    if (facts.tells_numbers) state |= statement_effects::reads_sequences;
    if (facts.calls_set_config) {
        state |= statement_effects::settings;
        for (const auto& name : facts.told_settings) {
            if (name.empty() || is_namespace_setting(name)) state |= statement_effects::namespace_;
            if (name == "seed") state |= statement_effects::random_seed;
        }
    }
    if ((facts.is_read && facts.kind == statement_kind::select) || is_set_by_select(facts))
        return state;
    if (has_any(facts.functions, {"setseed"})) state |= statement_effects::random_seed;
    if (has_any(facts.functions, {"dblink_connect", "dblink_connect_u"}))
        state |= statement_effects::connections;
    if (has_any(facts.functions,
                {"pg_backup_start", "pg_start_backup", "pg_create_physical_replication_slot",
                 "pg_create_logical_replication_slot", "pg_copy_physical_replication_slot",
                 "pg_copy_logical_replication_slot", "pg_replication_origin_session_setup",
                 "pg_replication_origin_xact_setup", "pg_replication_origin_session_reset"})) {
        state |= statement_effects::process_state;
    }
    return state;
}

/// Returns the session state that is evident from the SQL text alone.
std::uint16_t state_of_text(const statement_facts& facts)
{
    unsigned state = facts.functions.empty() ? 0 : state_of_functions(facts);
    if (facts.change != setting_change::none) state |= statement_effects::recorded_settings;
    if (facts.change == setting_change::set && facts.name == "seed")
        state |= statement_effects::random_seed;
    // A text that could not be parsed is probably invalid, so its settings count once it has run.
    if (facts.keeps_custom_setting && facts.kind != statement_kind::unparsed)
        state |= statement_effects::custom_settings;
    if (facts.creates_temp) state |= statement_effects::temporary_tables;
    if (facts.holds_cursor) state |= statement_effects::held_cursors;
    if (facts.kind == statement_kind::listen) state |= statement_effects::listening;
    if (facts.kind == statement_kind::load) state |= statement_effects::library;
    // UPDATE pg_settings is SET.
    if (has_any(facts.targets, {"pg_settings"}))
        state |= statement_effects::settings | statement_effects::namespace_;
    return static_cast<std::uint16_t>(state);
}

extent extent_of_writes(const catalog_facts& catalog)
{
    return catalog.writes_are_known ? extent::tables : extent::database;
}

/// Returns the effects of the user code that the statement runs according to the catalog.
statement_effects effects_of_code(const statement_facts& facts, const catalog_facts& catalog)
{
    statement_effects found{.uncertainty = catalog.leaves_state ? uncertainty::function
                                                                : uncertainty::code_of_table,
                            .runs_code = true};
    if (catalog.sets_state) found.state |= statement_effects::set_by_code;
    if (catalog.computes_setting_name) found.uncertainty = uncertainty::unseen_function;
    found.computes_local_name = catalog.computes_local_name;
    if (catalog.code_reads_numbers) found.state |= statement_effects::reads_sequences;
    // The analysis of the code is invalid if this statement changes search_path or the role,
    // because its names were resolved before.
    const bool changes_name_resolution =
        (state_of_text(facts) & statement_effects::namespace_) != 0;
    // Leave the effects unknown in these cases. A SELECT set_config() that runs user code may have
    // called a user's function of that name.
    if (!catalog.code_is_analyzed || changes_name_resolution || is_set_by_select(facts))
        return found;
    found.catalog = catalog_effect::none;
    if (catalog.code_is_clean) {
        found.uncertainty = uncertainty::none;
        found.state &= statement_effects::reads_sequences;
    }
    if (catalog.code_takes_numbers) found.state |= statement_effects::sequence_values;
    if (catalog.code_creates_table) {
        found.state |= statement_effects::temporary_tables;
        found.creates_temporary_code = !catalog.temporary_tables_are_plain;
    }
    // The code of a cursor runs at FETCH, when its names may resolve to something else.
    if (facts.kind == statement_kind::declare_cursor || catalog.uses_cursor) return found;
    if (catalog.reads_are_known && catalog.tables_are_all) found.reads = extent::tables;
    found.writes = catalog.code_is_read_only ? extent::nothing : extent_of_writes(catalog);
    return found;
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

statement_effects effects_of_query(const statement_facts& facts, const catalog_facts* catalog)
{
    if (facts.runs_texts) return {};
    if (!catalog && may_name_user_objects(facts)) {
        return {.uncertainty = facts.calls_unknown_function ? uncertainty::unseen_function
                                                            : uncertainty::no_facts};
    }
    auto found = statement_effects::harmless();
    found.touches_data = !facts.is_read && !is_set_by_select(facts);
    found.only_reads = only_reads(facts, catalog);
    if (!catalog) {
        if (!facts.relations.empty()) found.reads = extent::database;
        return found;
    }
    // EXPLAIN without ANALYZE is a read, and CREATE RULE only stores its statements.
    const bool writes =
        (writes_rows(facts) && !facts.is_read && facts.utility != utility_kind::defines) ||
        facts.utility == utility_kind::truncate || facts.utility == utility_kind::refresh;
    const auto named = catalog->tables_are_all ? extent::tables : extent::database;
    if (!facts.relations.empty() || !catalog->tables.empty() || !catalog->tables_are_all)
        found.reads = named;
    if (facts.calls_unknown_function && !catalog->reads_are_known) found.reads = extent::database;
    found.may_write_unlogged = catalog->writes_unlogged_table;
    found.written_keys = catalog->written_keys;
    found.used_names = catalog->names;
    found.folds_settings = catalog->folds_settings;
    if (writes) found.writes = extent_of_writes(*catalog);
    const bool may_write = writes || facts.utility != utility_kind::none;
    if (may_write && catalog->numbers_rows) found.state |= statement_effects::sequence_values;
    if (catalog->leaves_state || catalog->reading_runs_code ||
        (may_write && catalog->writing_runs_code)) {
        found.add(effects_of_code(facts, *catalog));
    }
    if (catalog->has_unresolved_name) found.add({.uncertainty = uncertainty::unresolved_name});
    return found;
}

/// Adds a catalog change. DDL on single objects need not invalidate cached results, because their
/// cache keys include the versions of their objects.
void add_ddl(const statement_facts& facts, statement_effects& found)
{
    auto scope = facts.scope;
    if (found.catalog == catalog_effect::unknown) scope = std::max(scope, ddl_scope::database);
    found.changed_names =
        found.catalog == catalog_effect::unknown ? all_names : facts.changed_names;
    found.catalog = catalog_effect::changes;
    found.ddl = scope;
    if (scope >= ddl_scope::database)
        found.writes = scope == ddl_scope::cluster ? extent::cluster : extent::database;
}

statement_effects effects_of_unknown_utility(const statement_facts& facts)
{
    statement_effects found{.uncertainty = facts.calls_unknown_function
                                               ? uncertainty::unseen_function
                                               : uncertainty::event_trigger};
    // DDL that names temporary tables has no unknown session effects. That excludes DROP, which may
    // also name permanent objects, and queries, which may run anything.
    if (facts.creates_temp && !facts.relations.empty() &&
        facts.utility != utility_kind::runs_query && facts.utility != utility_kind::truncate &&
        !facts.calls_unknown_function)
        found = {.state = 0, .catalog = catalog_effect::none, .uncertainty = uncertainty::none};
    if (facts.scope == ddl_scope::cluster && !facts.creates_temp) found.writes = extent::cluster;
    found.creates_temporary_code = facts.creates_temp;
    if (facts.creates_temp && !facts.created.empty())
        found.temporary.emplace_back(without_temp_schema(facts.created));
    if (facts.changes_schema) add_ddl(facts, found);
    return found;
}

statement_effects effects_of_utility(const statement_facts& facts, const catalog_facts* catalog)
{
    if (!catalog || facts.utility == utility_kind::unknown)
        return effects_of_unknown_utility(facts);
    const bool is_temporary = facts.concerns_only_named && catalog->names_no_permanent_relation;
    const bool is_plain = !facts.created.empty() && facts.utility != utility_kind::defines &&
                          catalog->temporary_tables_are_plain && facts.executed.empty() &&
                          !catalog->has_unresolved_name && !facts.tells_numbers &&
                          !facts.calls_set_config && !facts.takes_advisory_lock;
    if (facts.creates_temp && !is_temporary && !is_plain && facts.utility != utility_kind::truncate)
        return effects_of_unknown_utility(facts);
    auto found = effects_of_query(facts, catalog);
    // Treat DDL on temporary tables as a write: it too relies on what its names resolve to until
    // its transaction ends.
    if (is_temporary)
        found.writes = std::max(found.writes, extent::tables);
    else if (facts.changes_schema)
        add_ddl(facts, found);
    const bool has_resolved_tables =
        facts.utility == utility_kind::evaluates || facts.concerns_only_named;
    if (has_resolved_tables && found.changed_names != all_names &&
        (catalog->names & tree_members) == 0)
        found.changed_names &= ~tree_members;
    return found;
}

/// VACUUM, ANALYZE and the like leave no session state: PostgreSQL restores the settings after
/// running the expressions of indexes and statistics. REINDEX may fire an event trigger, though.
statement_effects effects_of_maintenance(const statement_facts& facts, const catalog_facts* catalog)
{
    statement_effects found{.state = 0, .uncertainty = uncertainty::none};
    const bool has_no_writing_code =
        catalog && !catalog->has_unresolved_name && !catalog->reads_foreign_table &&
        (!runs_code(*catalog) || (catalog->code_is_clean && catalog->code_is_read_only));
    if (facts.keeps_rows && (facts.relations.empty() || has_no_writing_code)) {
        found.writes = extent::nothing;
        found.catalog = catalog_effect::none;
    } else if (facts.is_reindex) {
        found = {.uncertainty = uncertainty::event_trigger};
    }
    return found;
}

/// A DO has either proven effects or wholly unknown ones, which pin_unknown_functions = trust does
/// not cover.
statement_effects effects_of_block(const statement_facts& facts, const catalog_facts* catalog)
{
    const auto found = effects_of_query(facts, catalog);
    return found.uncertainty == uncertainty::none ? found : statement_effects{};
}

statement_effects effects_by_kind(const statement_facts& facts, const catalog_facts* catalog)
{
    if (facts.effects_unknown) return {};
    if (facts.block) return effects_of_block(facts, catalog);
    if (facts.utility != utility_kind::none) return effects_of_utility(facts, catalog);
    if (evaluates(facts.kind)) return effects_of_query(facts, catalog);
    auto found = statement_effects::harmless();
    switch (facts.kind) {
    case statement_kind::unparsed: return {.uncertainty = uncertainty::unparsed};
    case statement_kind::ddl:
    case statement_kind::other: return effects_of_unknown_utility(facts);
    case statement_kind::maintenance: return effects_of_maintenance(facts, catalog);
    // The statements of the prepared transaction have run earlier, so they leave no state here.
    case statement_kind::commit_prepared: return {.state = 0, .uncertainty = uncertainty::none};
    // The statement that opened the cursor has accounted for the code in its query.
    case statement_kind::cursor:
        return {.writes = extent::nothing,
                .state = 0,
                .catalog = catalog_effect::none,
                .uncertainty = uncertainty::none};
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

/// Returns true if names after this statement may resolve differently than in the catalog lookup.
bool changes_name_resolution(const statement_facts& facts, const statement_effects& found)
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
    return sets || ends || found.catalog != catalog_effect::none || found.creates_temporary_code ||
           found.leaves(statement_effects::namespace_ | statement_effects::anything);
}

bool executes(const statement_facts& facts)
{
    return facts.kind == statement_kind::execute || !facts.executed.empty();
}

/// Adjusts a prepared statement's effects for EXECUTE: pgtorii does not record the settings that it
/// changes, and so cannot replay them.
statement_effects as_executed(statement_effects prepared)
{
    if (prepared.leaves(statement_effects::recorded_settings))
        prepared.state |= statement_effects::settings | statement_effects::namespace_;
    return prepared;
}

/// Returns the effects of the prepared statements or the cursor that a statement refers to.
statement_effects effects_of_named(const statement_facts& facts, const effects_by_name& by_name)
{
    auto found = statement_effects::harmless();
    const auto execute = [&](const std::string& name) {
        found.add(by_name ? as_executed(by_name(statement_kind::execute, name))
                          : statement_effects{});
    };
    if (facts.kind == statement_kind::execute) execute(facts.name);
    for (const auto& name : facts.executed) execute(name);
    if (facts.kind == statement_kind::cursor && !facts.name.empty() && by_name)
        found.add(by_name(facts.kind, facts.name));
    return found;
}

std::string description_of(extent which, const std::vector<std::string>& tables)
{
    if (which == extent::cluster) return "unknown, in any database";
    if (which == extent::database) return "unknown";
    if (which == extent::nothing || tables.empty()) return "no table";
    constexpr std::size_t shown_max = 10;
    std::string description;
    for (std::size_t i = 0; i < std::min(tables.size(), shown_max); ++i)
        description.append(i == 0 ? "" : ", ").append(tables[i]);
    if (tables.size() > shown_max)
        description += " and " + std::to_string(tables.size() - shown_max) + " more";
    return description;
}

std::string_view description_of(uncertainty why)
{
    switch (why) {
    case uncertainty::no_facts:
        return "the names in the statement have not been looked up in the catalog";
    case uncertainty::unresolved_name: return "a name was not found in the catalog";
    case uncertainty::event_trigger: return "the statement may fire triggers";
    case uncertainty::code_of_table: return "a table or view runs code that may have any effect";
    case uncertainty::unseen_function:
    case uncertainty::function: return "a function may have any effect";
    case uncertainty::unparsed: return "the text could not be parsed";
    default: return "the statement runs code that cannot be analyzed";
    }
}

std::string describe_state(const statement_effects& found)
{
    if (found.leaves(statement_effects::anything))
        return "unknown: " + std::string{description_of(found.uncertainty)};
    constexpr std::pair<unsigned, std::string_view> parts[] = {
        {statement_effects::recorded_settings | statement_effects::settings |
             statement_effects::custom_settings,
         "settings"},
        {statement_effects::temporary_tables, "temporary tables"},
        {statement_effects::listening, "LISTEN"},
        {statement_effects::advisory_locks, "advisory locks"},
        {statement_effects::held_cursors, "a cursor WITH HOLD"},
        {statement_effects::sequence_values | statement_effects::reads_sequences,
         "sequence values"},
        {statement_effects::random_seed, "the seed of random()"},
        {statement_effects::process_state | statement_effects::library,
         "state of the server process"},
        {statement_effects::connections, "dblink connections"}};
    std::string description;
    for (const auto& [bits, name] : parts) {
        if (found.leaves(bits)) description.append(description.empty() ? "" : ", ").append(name);
    }
    return description.empty() ? "unchanged" : description;
}

}  // namespace

void statement_effects::add(const statement_effects& more)
{
    reads = std::max(reads, more.reads);
    writes = std::max(writes, more.writes);
    state |= more.state;
    const bool is_partly_unknown =
        catalog == catalog_effect::unknown || more.catalog == catalog_effect::unknown;
    catalog = std::max(catalog, more.catalog);
    ddl = std::max(ddl, more.ddl);
    changed_names |= more.changed_names;
    used_names |= more.used_names;
    if (is_partly_unknown && catalog == catalog_effect::changes) {
        ddl = std::max(ddl, ddl_scope::database);
        changed_names = all_names;
    }
    folds_settings |= more.folds_settings;
    computes_local_name |= more.computes_local_name;
    creates_temporary_code |= more.creates_temporary_code;
    uncertainty = std::max(uncertainty, more.uncertainty);
    touches_data |= more.touches_data;
    runs_code |= more.runs_code;
    has_replaceable_code |= more.has_replaceable_code;
    only_reads &= more.only_reads;
    may_write_unlogged |= more.may_write_unlogged;
    tables.insert(tables.end(), more.tables.begin(), more.tables.end());
    written.insert(written.end(), more.written.begin(), more.written.end());
    written_keys.add(more.written_keys);
    temporary.insert(temporary.end(), more.temporary.begin(), more.temporary.end());
}

statement_effects effects_of(const statement_facts& statement, const catalog_facts* catalog)
{
    auto found = effects_by_kind(statement, catalog);
    found.state |= state_of_text(statement);
    found.has_replaceable_code = catalog && catalog->has_replaceable_code;
    if (statement.utility != utility_kind::none || !statement.has_into) return found;
    // A table is created by an INTO clause nested in EXPLAIN ANALYZE or UNION, so this is DDL.
    found.creates_temporary_code |= statement.creates_temp;
    if (statement.changes_schema) {
        found.add({.uncertainty = uncertainty::event_trigger});
        add_ddl(statement, found);
    }
    return found;
}

statement_effects effects_of(const query_facts& text, const catalog_facts* catalog,
                             const effects_by_name& by_name)
{
    auto all = statement_effects::harmless();
    if (catalog) {
        all.tables = catalog->tables;
        all.written = catalog->written_tables;
        all.temporary = catalog->temporary_tables;
    }
    // The number of leading statements for which `catalog` is valid.
    std::size_t resolved_count = text.statements.size();
    bool has_executed = false;
    for (std::size_t i = 0; i < text.statements.size(); ++i) {
        const auto& each = text.statements[i];
        const bool is_resolved = i < resolved_count && !has_executed;
        // Nothing has changed since its first occurrence, so it adds no effect.
        if (is_resolved && text.statements.is_repeated(i)) continue;
        const auto* known = is_resolved ? catalog : nullptr;
        // DDL that only stores a definition runs no code except event triggers. Earlier DDL on
        // relations adds none, so it needs no new catalog lookup.
        static const catalog_facts no_event_trigger;
        if (!known && catalog && each.utility == utility_kind::defines && !has_executed &&
            !all.leaves(~unsigned{statement_effects::sequence_values}) &&
            all.ddl == ddl_scope::relations && is_plain(*catalog) && !runs_code(*catalog))
            known = &no_event_trigger;
        const auto found = effects_of(each, known);
        const bool renames =
            each.kind == statement_kind::prepare || each.kind == statement_kind::deallocate;
        if (renames || changes_name_resolution(each, found))
            resolved_count = std::min(resolved_count, i + 1);
        has_executed |= executes(each);
        all.add(found);
    }
    // This loop comes last, because `by_name` may look up the catalog, which invalidates `catalog`.
    for (std::size_t i = 0; i < text.statements.size(); ++i) {
        const auto& each = text.statements[i];
        if (each.kind == statement_kind::prepare && each.inner && has_executed)
            all.add(as_executed(effects_of(each.inner->first(), nullptr)));
        if (!executes(each) && each.kind != statement_kind::cursor) continue;
        const auto found = effects_of_named(each, by_name);
        all.add(found);
        if (i >= resolved_count && executes(each)) all.add({.uncertainty = uncertainty::no_facts});
        if (changes_name_resolution(each, found)) resolved_count = std::min(resolved_count, i + 1);
    }
    return all;
}

bool needs_catalog(const query_facts& text)
{
    return std::ranges::any_of(text.statements, [](const statement_facts& each) {
        if (each.utility != utility_kind::none) return each.utility != utility_kind::unknown;
        return (evaluates(each.kind) || each.keeps_rows) && !each.effects_unknown &&
               may_name_user_objects(each);
    });
}

std::vector<std::string> lines_of(const statement_effects& found)
{
    constexpr std::array<std::string_view, 3> effects{"unchanged", "unknown", "changed"};
    return {"Reads: " + description_of(found.reads, found.tables),
            "Writes: " + description_of(found.writes, found.written),
            "Session state: " + describe_state(found),
            "Catalog: " + std::string{effects.at(static_cast<std::size_t>(found.catalog))}};
}

}  // namespace pgtorii::routing
