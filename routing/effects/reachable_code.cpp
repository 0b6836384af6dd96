#include "routing/effects/reachable_code.hpp"

#include "routing/catalog/function_body.hpp"
#include "routing/catalog/native_effects.hpp"
#include "routing/effects/code_walk.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"

#include <simdjson.h>

#include <algorithm>

namespace pgtorii::routing {

namespace {

void sort_names(std::vector<std::string>& names)
{
    std::ranges::sort(names);
    names.erase(std::ranges::unique(names).begin(), names.end());
}

/// Our parser truncates a name to 63 bytes of UTF-8, and the server to 63 bytes of its encoding.
bool may_be_truncated(const name_use& use)
{
    const auto is_long = [](std::string_view name) {
        constexpr std::size_t truncated_bytes_min = 60;
        const auto high_count = static_cast<std::size_t>(std::ranges::count_if(name, is_high));
        const auto widening = simdjson::validate_utf8(name.data(), name.size()) ? 0 : high_count;
        return high_count > 0 && name.size() + widening >= truncated_bytes_min;
    };
    return use.what != name_use::kind::field && (is_long(use.schema) || is_long(use.name));
}

/// Filters the effects of a domain's constraints for a read. Few reads coerce a value to the
/// domain, so only visible, lasting effects are kept. Otherwise a domain with a validator in
/// PL/Perl would add a check to each read of its tables.
unsigned effects_of_coercion(unsigned effects)
{
    using namespace effect;
    if ((effects & sets_state) == 0) effects &= ~unknown;
    return effects & ~(varies | reads_setting | reads_server_state | reads_unknown |
                       reads_transaction_time | runs_dynamic_sql);
}

/// Returns true if name_scope::derived() tells all that matters of this path for any role. Only the
/// server knows how it folds the case of non-ASCII names, and where it creates tables.
bool suits_any_role(const path_entry& path)
{
    const auto is_temporary = [](const std::string& each) { return is_temp_schema(each); };
    return path.is_catalog_public && std::ranges::none_of(path.setting, is_high) &&
           std::ranges::none_of(name_scope::derived(path.setting, {}).schemas, is_temporary);
}

}  // namespace

call_context code_walk::with_scope(call_context context, const std::optional<std::string>& path,
                                   const std::string& user)
{
    if (!path && user.empty()) return context;
    const auto& outer = scopes_[context.scope];
    auto inner =
        name_scope::derived(path.value_or(outer.setting), user.empty() ? outer.user : user);
    inner.is_for_any_role = outer.is_for_any_role && user.empty();
    const auto known = std::ranges::find(scopes_, inner);
    context.scope = static_cast<std::uint16_t>(known - scopes_.begin());
    if (known == scopes_.end()) scopes_.push_back(std::move(inner));
    return context;
}

void code_walk::note_user_code(const call_context& context)
{
    facts_.leaves_state |= context.from == origin::call;
    facts_.reading_runs_code |= context.from == origin::read;
    facts_.writing_runs_code |= context.from == origin::write;
}

void code_walk::add_effects(unsigned effects, const call_context& context)
{
    using namespace effect;
    if (context.from == origin::write) effects &= ~catches_read_only_error;
    if (context.is_coercion) effects = effects_of_coercion(effects);
    const auto has = [effects](unsigned any) { return (effects & any) != 0; };
    effects_ |= effects;
    if (has(unknown | leaves_state | advances_sequence | reads_sequence | writes_unknown |
            runs_dynamic_sql) ||
        (context.from == origin::write && has(needs_primary)))
        note_user_code(context);
    facts_.folds_settings |= context.is_in_immutable && has(reads_setting);
    if (has(runs_ddl) && environment_) {
        for (const auto each : environment_->event_triggers)
            reach(entry_kind::function, each, context.below(origin::write));
    }
    if (context.is_behind_computed_name) {
        facts_.locks_rows |= has(takes_transaction_lock);
        facts_.asks_of_server |= has(sets_state | reads_sequence);
    }
    if (context.from == origin::write) return;
    facts_.calls_volatile_function |=
        has(needs_primary) || (context.decides_route() && has(is_volatile));
    facts_.locks_rows |=
        has(takes_transaction_lock) || (context.decides_route() && has(locks_rows));
    facts_.sets_state |= has(sets_state);
    facts_.asks_of_server |= has(reads_server_state);
    facts_.reads_transaction_time |= has(reads_transaction_time);
    facts_.uses_cursor |= has(uses_cursor);
    facts_.may_answer_otherwise |= has(varies | unknown | runs_dynamic_sql);
}

void code_walk::add_code(const code_summary& code, const call_context& context, unsigned except)
{
    add_effects(code.effects & ~except, context);
    for (const auto& each : code.names) add_name(each, context);
    for (const auto each : code.functions) reach(entry_kind::function, each, context);
    for (const auto each : code.types) reach(entry_kind::type, each, context, table_event::insert);
    for (const auto each : code.relations) reach(entry_kind::relation, each, context);
    for (const auto each : code.written_relations)
        reach(entry_kind::relation_writes, each, context, table_event::any_change);
    std::ranges::copy(code.custom_settings, std::back_inserter(result_.custom_settings));
    std::ranges::copy(code.temporary_tables, std::back_inserter(facts_.temporary_tables));
    may_store_calls_ |= code.may_store_calls;
    const bool creates_table = !context.is_in_query && !code.temporary_tables.empty();
    code_creates_table_ |= creates_table;
    if (creates_table || !code.written_relations.empty()) {
        code_writes_ = true;
        note_user_code(context);
    }
}

/// Handles a name that is not in the catalog. In a function, such a name raises an error, or is a
/// temporary table.
void code_walk::add_unresolved(const name_use& use, const call_context& context)
{
    using enum name_use::kind;
    const bool is_relation = use.what == relation || use.what == dropped_relation;
    const bool may_be_temporary = use.schema.empty() || is_temp_schema(use.schema);
    may_use_temporary_table_ |= is_relation && may_be_temporary;
    if (!is_relation && is_temp_schema(use.schema)) add_effects(effect::unknown, context);
    // f(x) is a cast if only a type has that name.
    if (use.what == function && !use.is_optional)
        add_name({type, use.schema, use.name, 0, true}, context);
    if (!context.is_in_query) {
        if (!is_relation) return;
        add_effects(effect::varies | (use.events != 0 ? effect::advances_sequence : 0), context);
        code_writes_ |= use.events != 0;
    } else if (is_relation && may_be_temporary && !use.is_optional) {
        facts_.missing_relations.push_back(use.name);
    } else {
        facts_.has_unresolved_name |= !use.is_optional;
    }
}

void code_walk::add_name(const name_use& use, const call_context& context)
{
    using enum name_use::kind;
    if (!context.is_in_query && !used_names_.emplace(use, context).second) return;
    if (use.what == any_relation) return add_any_relation(use.events, context);
    if (use.what == text_builder) return add_text_builder(use, context);
    has_truncated_name_ |= environment_ && !environment_->is_utf8 && may_be_truncated(use);
    const auto found = names_.resolve(use, scopes_[context.scope]);
    if (use.what == function && found.builtin_volatility != 0)
        add_effects(effects_of_volatility(use.name, found.builtin_volatility), context);
    if (use.what == field && found.builtin_volatility == 'v')  // (1).pg_advisory_lock
        add_effects(effects_of_builtin(use.name), context);
    if (found.objects.empty() && found.builtin_volatility == 0) add_unresolved(use, context);
    if (found.has_domain) add_domain_casts(use, context);
    // current_schema() and current_schemas() create the temporary schema if it comes first in
    // search_path, which a standby cannot do.
    if (use.what == function && use.name.starts_with("current_schema") &&
        scopes_[context.scope].may_create_temporary())
        add_effects(effect::needs_primary, context);

    const bool is_relation = use.what == relation || use.what == dropped_relation;
    if ((use.what == relation || use.what == type) &&
        (use.schema.empty() || is_temp_schema(use.schema)))
        facts_.searched_names.push_back(use.name);
    const bool is_ddl = use.what == dropped_relation ||
                        use.events == (table_event::maintain | table_event::defaults);
    if (context.is_in_query) {
        facts_.reads_temporary_table |= is_relation && is_temp_schema(use.schema);
        if (is_relation && !found.objects.empty()) facts_.names_no_permanent_relation = false;
    } else {
        if (is_ddl && !found.objects.empty()) add_effects(effect::unknown, context);
        // Only a session state check can show whether temporary tables remain.
        if (use.what == dropped_relation) add_effects(effect::leaves_state, context);
    }
    if (context.is_deferred && use.schema.empty() &&
        (use.events != 0 || (use.what == function && !found.objects.empty())))
        add_effects(effect::writes_unknown, context);

    if (use.what != type && !is_relation) return add_overloads(use, found.objects, context);
    for (const auto each : found.objects) {
        if (use.what == type) {
            if (each >= first_user_oid)
                reach(entry_kind::type, each, context, table_event::insert | use.events);
        } else if (use.what == relation) {
            reach(use.events == 0 ? entry_kind::relation : entry_kind::relation_writes, each,
                  context, use.events);
        }
    }
}

void code_walk::visit_relation(const object_visit& visit)
{
    const auto* const relation = names_.find<relation_entry>({visit.kind, visit.object});
    if (!relation) return;
    const auto inner = visit.context.below(origin::read);
    if (facts_.tables.size() > relation_entry::table_count_max) sort_names(facts_.tables);
    if (relation->tables.size() > relation_entry::table_count_max || names_.is_provisional())
        facts_.tables_are_all = false;
    else if (facts_.tables.size() <= relation_entry::table_count_max)
        std::ranges::copy(relation->tables, std::back_inserter(facts_.tables));
    if (!relation->tree.empty()) facts_.trees.push_back(relation->tree);
    facts_.reads_system_catalog |= visit.context.is_in_query && relation->is_system;
    // An unlogged table needs the primary even inside a function, which could catch the standby's
    // error and return a wrong result.
    if (inner.from != origin::write && !inner.is_coercion)
        facts_.reads_unlogged_table |= relation->has_unlogged;
    if (inner.decides_route()) {
        facts_.reads_foreign_table |= relation->has_foreign;
        facts_.hides_rows |= relation->has_row_security;
    }
    // Treat a table read inside any function as varying: PostgreSQL does not check that an
    // IMMUTABLE function reads no table.
    if (relation->is_system || inner.is_in_function) add_effects(effect::varies, inner);
    if (relation->kind == 'S') add_effects(effect::reads_server_state, inner);
    facts_.asks_of_server |=
        relation->kind == 'S' && inner.is_behind_computed_name && !inner.is_coercion;
    if (relation->is_system || relation->has_foreign) effects_ |= effect::reads_beyond_tables;
    add_code(relation->code, inner);
    add_casts(relation->row_type, false, inner);
    if (environment_ && std::ranges::count(environment_->casts, relation->row_type,
                                           &environment_entry::cast::source) > 0)
        value_types_.insert(castable_row);
    for (const auto each : relation->column_types) reach(entry_kind::type, each, inner);
}

void code_walk::add_written(const relation_entry& relation, const call_context& context)
{
    auto& written = facts_.written_tables;
    if (written.size() + relation.tables.size() > relation_entry::table_count_max)
        sort_names(written);
    if (relation.tables.size() > 1 &&
        written.size() + relation.tables.size() > relation_entry::table_count_max)
        written.push_back(relation.tree);
    else if (written.size() <= relation_entry::table_count_max)
        std::ranges::copy(relation.tables, std::back_inserter(written));
    facts_.writes_unlogged_table |= relation.has_unlogged;
    if (relation.has_foreign) effects_ |= effect::writes_unknown;
    if (relation.is_system) add_effects(effect::unknown, context);
    if (!context.is_in_function) return;
    code_writes_ = true;
    note_user_code(context);
}

/// Adds the effects of defaults. nextval() is so common there that it is only noted as a use of a
/// sequence, not as user code.
void code_walk::add_defaults(const code_summary& code, unsigned events, const call_context& context)
{
    add_code(code, context, effect::advances_sequence);
    facts_.numbers_rows |=
        (events & table_event::defaults) != 0 && (code.effects & effect::advances_sequence) != 0;
}

void code_walk::visit_writes(const object_visit& visit)
{
    using namespace table_event;
    const auto* const relation = names_.find<relation_entry>({entry_kind::relation, visit.object});
    const auto* const writes = names_.find<writes_entry>({visit.kind, visit.object});
    if (!relation || !writes) return;
    auto inner = visit.context.below(origin::write);
    add_casts(relation->row_type, false, inner);  // the type of NEW and OLD
    auto events = visit.events;
    // A row that moves to another partition is deleted and inserted.
    if ((events & update) != 0 && relation->kind == 'p') events |= insert | delete_;
    if ((events & maintain) == 0) add_written(*relation, inner);
    if ((events & table_event::truncate) != 0 &&
        facts_.truncated_tables.size() <= relation_entry::table_count_max)
        std::ranges::copy(relation->tables, std::back_inserter(facts_.truncated_tables));
    if (relation->kind == 'v') {
        for (const auto each : relation->code.relations) reach(visit.kind, each, inner, events);
    }
    if (events != table_event::truncate) {
        add_code(writes->expressions, inner);
        for (const auto each : writes->expressions.types)
            reach(entry_kind::type, each, inner, insert | (events & defaults));
    }
    if ((events & (update | defaults)) != 0) add_defaults(writes->defaults, events, inner);
    for (const auto& each : writes->actions) {
        if ((each.events & events) == 0) continue;
        auto context = with_scope(inner, std::nullopt, each.user);
        context.is_deferred |= each.is_deferrable;
        add_code(each.code, context);
    }
    // The action of a foreign key runs as the owner of its table.
    for (const auto& each : writes->cascades) {
        if ((each.events & events) == 0) continue;
        const auto* const table = names_.find<relation_entry>({entry_kind::relation, each.table});
        reach(visit.kind, each.table, inner, each.table_events);
        if (table)
            reach(visit.kind, each.table, with_scope(inner, std::nullopt, table->owner),
                  each.table_events);
    }
}

/// Adds the code of all relations, for dynamic SQL that computes the name of one.
void code_walk::add_any_relation(unsigned events, const call_context& context)
{
    using namespace table_event;
    if (!follows_any_relation_ || context.is_coercion) return add_effects(effect::unknown, context);
    facts_.uses_any_relation = true;
    may_use_temporary_table_ = true;  // the types of its columns are just as unknown
    add_effects(effect::reads_unknown, context);
    if (events != 0) add_effects(effect::writes_unknown | effect::advances_sequence, context);
    const auto* const all = names_.find<any_relation_entry>({entry_kind::any_relation});
    if (!all || !environment_) return;
    // As behind a write, the code of unrelated relations does not decide the route. The exceptions
    // are locks, settings and sequences, which few views use.
    auto inner = context;
    inner.is_behind_computed_name |= events == 0 && context.from != origin::write;
    inner.from = origin::write;
    std::vector<call_context> contexts{inner};
    // Foreign keys and partitions turn an update or a deletion into any other change.
    if ((events & (update | delete_)) != 0) {
        events |= any_change;
        for (const auto& each : all->owners)
            contexts.push_back(with_scope(inner, std::nullopt, each));
    }
    for (const auto& each : contexts) {
        add_code(all->reads, each);
        for (const auto& cast : environment_->casts) {
            if (cast.function != 0) reach(entry_kind::function, cast.function, each);
        }
        if (events != 0) add_code(all->writes, each);
        for (const auto& trigger : all->triggers) {
            auto fired = each;
            fired.is_deferred |= trigger.is_deferrable;
            if ((trigger.events & events) != 0) add_code(trigger.code, fired);
        }
    }
}

void code_walk::visit_function(const object_visit& visit)
{
    const auto* const function = names_.find<function_entry>({visit.kind, visit.object});
    if (!function) return;
    const auto& context = visit.context;
    // In a view, pg_is_in_recovery() only counts as volatile, which the configured function lists
    // may override.
    constexpr oid pg_is_in_recovery = 3810;
    auto declared = function->declared_effects;
    if (visit.object == pg_is_in_recovery && !context.is_in_function)
        declared &= ~effect::reads_server_state;
    add_effects(declared, context);
    if (visit.object < first_user_oid) return;
    has_user_function_ = true;
    facts_.has_replaceable_code |= !function->is_compiled;
    if ((function->declared_effects & effect::is_volatile) != 0 && context.from != origin::write &&
        !context.is_coercion)
        note_user_code(context);
    for (const auto each : function->support_functions) reach(visit.kind, each, context);
    auto inner = context;
    inner.is_in_function = true;
    inner.is_in_immutable |= function->is_immutable;
    // The defaults and domains of arguments are evaluated under the caller's role and search_path,
    // not the function's.
    for (const auto each : function->code.functions) reach(visit.kind, each, inner);
    for (const auto each : function->code.types)
        reach(entry_kind::type, each, inner, table_event::insert);
    if (function->search_path && !function->search_path->contains("$user"))
        inner.is_deferred = false;
    add_code(function->code, with_scope(inner, function->search_path, function->user));
}

/// Adds the body of a DO, like that of a procedure.
void code_walk::add_block(const code_facts& block)
{
    code_summary code;
    add_code_facts(block, code);
    auto context = call_context{}.below(origin::call);
    add_effects(effect::varies | effect::is_volatile, context);
    note_user_code(context);
    has_user_function_ = true;
    context.is_in_function = true;
    add_code(code, context);
}

void code_walk::visit_type(const object_visit& visit)
{
    const auto* const type = names_.find<type_entry>({visit.kind, visit.object});
    if (!type) return;
    const auto inner = visit.context.below(origin::call);
    const bool creates_values = visit.events != 0;
    has_type_with_code_ |= type->is_domain;
    add_casts(visit.object, creates_values, inner);
    for (const auto each : type->parts) reach(visit.kind, each, inner, visit.events);
    add_code(type->checks, creates_values ? inner : inner.in_coercion());
    if (!creates_values) return;
    if (type->input_function >= first_user_oid)
        reach(entry_kind::function, type->input_function, inner);
    else if (visit.context.is_in_query)
        add_effects(effect::varies, inner);  // the input of a domain or a row may be 'now'
    if ((visit.events & table_event::defaults) != 0)
        add_defaults(type->default_value, visit.events, inner);
}

void code_walk::finish()
{
    using namespace effect;
    const auto has = [this](unsigned any) { return (effects_ & any) != 0; };
    if (names_.has_unreadable_object() || has_truncated_name_ ||
        visited_.size() >= visit_count_max) {
        add_effects(unknown | is_volatile, {});
        facts_.tables_are_all = facts_.names_no_permanent_relation = false;
    }
    result_.is_provisional = names_.is_provisional();
    if (result_.is_provisional) facts_.has_unresolved_name = facts_.may_answer_otherwise = true;
    facts_.temporary_tables_are_plain =
        !has_type_with_code_ &&
        !(may_store_calls_ && (has_user_function_ || has(sets_state | reads_sequence | unknown)));
    // A table from CREATE TABLE AS keeps the column types of its query, so a later statement may
    // run their domain constraints or casts unnoticed.
    if (code_creates_table_ && has_type_with_code_) effects_ |= unknown;

    for (auto* const each :
         {&facts_.tables, &facts_.trees, &facts_.written_tables, &facts_.truncated_tables,
          &facts_.temporary_tables, &facts_.searched_names})
        sort_names(*each);
    facts_.tables_are_all &= facts_.tables.size() <= relation_entry::table_count_max;
    facts_.writes_are_known =
        !has(writes_unknown) && facts_.written_tables.size() <= relation_entry::table_count_max;
    if (!facts_.tables_are_all) facts_.tables = std::vector<std::string>{};
    if (!facts_.writes_are_known) facts_.written_tables = std::vector<std::string>{};
    facts_.reads_are_known = !has(unknown | reads_unknown);
    facts_.code_is_analyzed = !has(unknown);
    facts_.code_is_clean = !has(unknown | leaves_state);
    facts_.runs_dynamic_sql = has(runs_dynamic_sql);
    facts_.code_is_read_only = !code_writes_ && !has(unknown | writes_unknown);
    facts_.code_creates_table = code_creates_table_;
    facts_.code_takes_numbers = has(advances_sequence) || (code_writes_ && facts_.numbers_rows);
    facts_.code_reads_numbers = has(reads_sequence);
    facts_.computes_setting_name = has(computes_setting_name);
    facts_.computes_local_name = has(computes_local_name);
    facts_.code_may_read_setting = has(reads_setting | unknown | reads_unknown);
    // If the code catches a standby's read-only error, pgtorii cannot know to retry on the primary.
    facts_.calls_volatile_function |=
        has(catches_read_only_error) && has(is_volatile) &&
        (!facts_.code_is_read_only ||
         has(advances_sequence | locks_rows | runs_ddl | runs_dynamic_sql));
    facts_.omits_overloads = !std::ranges::all_of(
        waiting_overloads_, [this](const auto& each) { return visited_.contains(each.second); });
    facts_.version = names_.version();
    facts_.names = names_.names();

    // A relation is not missing if the query itself creates it as a temporary table. It may have a
    // serial column, though.
    facts_.numbers_rows |= std::erase_if(facts_.missing_relations, [this](const auto& each) {
                               return std::ranges::binary_search(facts_.temporary_tables, each);
                           }) > 0;
    if (facts_.has_unresolved_name) facts_.missing_relations.clear();
    facts_.has_unresolved_name |= !facts_.missing_relations.empty();

    facts_.written_keys = table_keys{facts_.written_tables};
    if (facts_.tables_are_all && facts_.reads_are_known && !facts_.has_unresolved_name &&
        !has(reads_beyond_tables | reads_server_state | uses_cursor))
        facts_.read_keys.emplace(facts_.tables).add(table_keys{facts_.trees});
}

resolution code_walk::run(std::string_view namespace_key, bool is_for_any_role,
                          const query_facts& text)
{
    environment_ = names_.find<environment_entry>({});
    const auto key = path_key(store_, namespace_key);
    // Do not request the search path while the entry of roles and schemas is stale: the path's
    // cache key depends on that entry.
    const auto* const path =
        names_.is_complete() || store_.peek(key) ? names_.find<path_entry>(key) : nullptr;
    code_summary code;
    for (const auto& each : text.statements) {
        add_names(each, code);
        may_have_scalar_field_ |= each.may_have_scalar_field;
    }
    code.compact();
    if (path && is_for_any_role) {
        result_.needs_role = !suits_any_role(*path);
        if (result_.needs_role) return std::move(result_);
        scopes_.emplace_back(name_scope::derived(path->setting, {})).is_for_any_role = true;
    } else if (path) {
        scopes_.push_back({path->setting, path->user, path->schemas, true});
        result_.signature = std::hash<std::string>{}(path->signature);
    }
    if (path) {
        facts_.is_catalog_hidden = path->is_catalog_hidden;
        facts_.names_are_converted = !path->encoding.empty();
        facts_.has_unresolved_name =
            (code.effects & effect::runs_ddl) != 0 && scopes_.front().may_create_temporary();
        for (auto& each : code.names) {
            has_truncated_name_ |= facts_.names_are_converted && may_be_truncated(each);
            const bool has_schema = names_.convert(each.schema, path->encoding);
            if (!names_.convert(each.name, path->encoding) || !has_schema) each.name.clear();
        }
    } else {
        scopes_.emplace_back();
    }
    // Do not look up non-ASCII names until the client's encoding is known.
    std::erase_if(code.names, [path](const name_use& each) {
        return each.name.empty() || (!path && std::ranges::any_of(each.name, is_high));
    });
    facts_.names_no_permanent_relation = true;
    add_code(code, {});
    for (const auto& each : text.statements) {
        if (each.block) add_block(*each.block);
    }
    reach_waiting_casts();
    while (!pending_.empty()) {
        const auto visit = pending_.back();
        pending_.pop_back();
        switch (visit.kind) {
        case entry_kind::relation: visit_relation(visit); break;
        case entry_kind::relation_writes: visit_writes(visit); break;
        case entry_kind::function: visit_function(visit); break;
        default: visit_type(visit); break;
        }
        if (pending_.empty()) reach_waiting_casts();
    }
    finish();
    result_.may_shadow_object = names_.may_shadow_object();
    result_.missing = names_.take_missing();
    // The check that follows unknown code compares the signature, which includes the role.
    result_.needs_role =
        is_for_any_role && (names_.needs_role() || (effects_ & effect::unknown) != 0);
    return std::move(result_);
}

namespace {

resolution walk_text(catalog_store& store, revision min_revision, std::string_view namespace_key,
                     bool is_for_any_role, const query_facts& text)
{
    const bool is_ddl = !text.is_multi() && text.first().utility == utility_kind::evaluates;
    auto found =
        code_walk{store, min_revision, is_ddl, true}.run(namespace_key, is_for_any_role, text);
    const auto& facts = found.facts;
    if (!facts.uses_any_relation || !found.missing.empty() || found.needs_role ||
        (facts.code_is_clean && !facts.code_reads_numbers && facts.temporary_tables.empty()))
        return found;
    // The code of all relations proves nothing here. Leave it out, so that the settings and tables
    // of unrelated code do not count as this query's.
    auto narrow =
        code_walk{store, min_revision, is_ddl, false}.run(namespace_key, is_for_any_role, text);
    narrow.may_shadow_object |= found.may_shadow_object;
    narrow.facts.locks_rows |= facts.locks_rows;
    narrow.facts.asks_of_server |= facts.asks_of_server;
    return narrow;
}

}  // namespace

resolution resolve_text(catalog_store& store, revision min_revision, std::string_view namespace_key,
                        const query_facts& text)
{
    return walk_text(store, min_revision, namespace_key, false, text);
}

resolution resolve_for_role(catalog_store& store, revision min_revision,
                            std::string_view namespace_key, std::string_view key_without_role,
                            const query_facts& text)
{
    if (store.use(path_key(store, namespace_key), min_revision).is_fresh)
        return resolve_text(store, min_revision, namespace_key, text);
    auto common = walk_text(store, min_revision, key_without_role, true, text);
    if (!common.needs_role) return common;
    auto own = resolve_text(store, min_revision, namespace_key, text);
    own.may_shadow_object |= common.may_shadow_object;
    return own;
}

}  // namespace pgtorii::routing
