#include "routing/effects/reachable_code.hpp"

#include "routing/catalog/name_resolver.hpp"
#include "routing/catalog/native_effects.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"

#include <simdjson.h>

#include <algorithm>
#include <deque>
#include <set>

namespace pgtorii::routing {

namespace {

/// How a statement reaches an object.
struct call_context {
    enum class origin : std::uint8_t { call, read, write };
    origin from = origin::call;
    bool is_in_text = true;  ///< The client's text names it.
    /// Inside a function, volatility and the kinds of tables do not decide the route.
    bool is_in_function = false;
    bool is_in_immutable = false;  ///< The planner may turn the result into a constant.
    bool is_deferred = false;      ///< It may run at COMMIT, under another search_path.
    /// It only runs if a value is coerced to a type that no text names, as in "column = '{1}'".
    bool is_coercion = false;
    std::uint16_t scope = 0;
    friend auto operator<=>(const call_context&, const call_context&) = default;

    call_context below(origin by) const
    {
        auto inner = *this;
        if (is_in_text) inner.from = by;
        inner.is_in_text = false;
        return inner;
    }
    call_context in_coercion() const
    {
        auto inner = *this;
        inner.is_coercion = inner.is_in_function = true;
        return inner;
    }
    bool decides_route() const { return from != origin::write && !is_in_function; }
};

struct object_visit {
    entry_kind kind;
    oid object;
    /// Bits of table_event. For a type, `insert` means that values of it are made.
    unsigned events;
    call_context context;
    friend auto operator<=>(const object_visit&, const object_visit&) = default;
};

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

/// Few reads coerce anything, so only lasting effects count. IMMUTABLE is trusted as for functions
/// in C: otherwise a domain with a validator in PL/Perl would add a check to each read of a table.
unsigned effects_of_coercion(unsigned effects, bool is_immutable)
{
    using namespace effect;
    if (is_immutable && (effects & sets_state) == 0) effects &= ~unknown;
    return effects & ~(varies | reads_setting | reads_server_state | reads_unknown);
}

/// Visits each object once for each context.
class code_walk {
public:
    code_walk(catalog_store& store, revision floor, bool is_ddl)
        : store_(store),
          names_(store, floor, is_ddl)
    {
    }
    resolution run(std::string_view namespace_key, const query_facts& text);

private:
    using origin = call_context::origin;
    static constexpr std::size_t visit_count_max = 10'000;

    void reach(entry_kind kind, oid object, const call_context& context, unsigned events = 0)
    {
        const object_visit visit{kind, object, events, context};
        if (visited_.size() < visit_count_max && visited_.insert(visit).second)
            pending_.push_back(visit);
    }
    call_context with_scope(call_context context, const std::optional<std::string>& path,
                            const std::string& user);
    void note_code(const call_context& context);
    void add_effects(unsigned effects, const call_context& context);
    void add_code(const code_summary& code, const call_context& context, unsigned except = 0);
    void add_name(const name_use& use, const call_context& context);
    void add_unresolved(const name_use& use, const call_context& context);
    void add_casts(oid type, bool is_target, const call_context& context);
    void reach_cast(oid function, const call_context& context);
    void reach_overload(oid function, const call_context& context);
    void reach_inbound_casts();
    void add_defaults(const code_summary& code, unsigned events, const call_context& context);
    void add_written(const relation_entry& relation, const call_context& context);
    void visit_relation(const object_visit& visit);
    void visit_writes(const object_visit& visit);
    void visit_function(const object_visit& visit);
    void visit_type(const object_visit& visit);
    void finish();

    catalog_store& store_;
    name_resolver names_;
    const environment_entry* environment_ = nullptr;
    std::deque<name_scope> scopes_;
    std::set<object_visit> visited_;
    std::vector<object_visit> pending_;
    std::set<oid> cast_sources_;
    std::vector<std::pair<environment_entry::cast, call_context>> inbound_casts_;
    resolution result_;
    catalog_facts& facts_ = result_.facts;
    unsigned effects_ = 0;
    bool code_writes_ = false;
    bool code_creates_table_ = false;
    bool may_store_calls_ = false;
    bool has_type_with_code_ = false;  ///< A domain, or a type with a cast that may have effects.
    bool has_truncated_name_ = false;
    bool has_user_function_ = false;
};

call_context code_walk::with_scope(call_context context, const std::optional<std::string>& path,
                                   const std::string& user)
{
    if (!path && user.empty()) return context;
    const auto& outer = scopes_[context.scope];
    auto inner =
        name_scope::derived(path.value_or(outer.setting), user.empty() ? outer.user : user);
    const auto known = std::ranges::find(scopes_, inner);
    context.scope = static_cast<std::uint16_t>(known - scopes_.begin());
    if (known == scopes_.end()) scopes_.push_back(std::move(inner));
    return context;
}

void code_walk::note_code(const call_context& context)
{
    facts_.leaves_state |= context.from == origin::call;
    facts_.reading_runs_code |= context.from == origin::read;
    facts_.writing_runs_code |= context.from == origin::write;
}

void code_walk::add_effects(unsigned effects, const call_context& context)
{
    using namespace effect;
    if (context.is_coercion) effects = effects_of_coercion(effects, context.is_in_immutable);
    const auto has = [effects](unsigned any) { return (effects & any) != 0; };
    effects_ |= effects;
    if (has(unknown | leaves_state | advances_sequence | reads_sequence | writes_unknown) ||
        (context.from == origin::write && has(needs_primary)))
        note_code(context);
    facts_.folds_settings |= context.is_in_immutable && has(reads_setting);
    if (has(runs_ddl) && environment_) {
        for (const auto each : environment_->event_triggers)
            reach(entry_kind::function, each, context.below(origin::write));
    }
    if (context.from == origin::write) return;
    facts_.calls_volatile_function |=
        has(needs_primary) || (context.decides_route() && has(is_volatile));
    facts_.locks_rows |=
        has(takes_transaction_lock) || (context.decides_route() && has(locks_rows));
    facts_.sets_state |= has(sets_state);
    facts_.asks_of_server |= has(reads_server_state);
    facts_.uses_cursor |= has(uses_cursor);
    facts_.may_answer_otherwise |= has(varies | unknown);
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
    const bool creates_table = !context.is_in_text && !code.temporary_tables.empty();
    code_creates_table_ |= creates_table;
    if (creates_table || !code.written_relations.empty()) {
        code_writes_ = true;
        note_code(context);
    }
}

/// In a function, a name that does not exist raises an error, or is a temporary table.
void code_walk::add_unresolved(const name_use& use, const call_context& context)
{
    using enum name_use::kind;
    const bool is_relation = use.what == relation || use.what == dropped_relation;
    const bool may_be_temporary = use.schema.empty() || is_temp_schema(use.schema);
    if (!is_relation && is_temp_schema(use.schema)) add_effects(effect::unknown, context);
    // f(x) is a cast if only a type has that name.
    if (use.what == function && !use.is_optional)
        add_name({type, use.schema, use.name, 0, true}, context);
    if (!context.is_in_text) {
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
    has_truncated_name_ |= environment_ && !environment_->is_utf8 && may_be_truncated(use);
    const auto found = names_.resolve(use, scopes_[context.scope]);
    if (use.what == function && found.builtin_volatility != 0)
        add_effects(effects_of_volatility(use.name, found.builtin_volatility), context);
    if (use.what == field && found.builtin_volatility == 'v')  // (1).pg_advisory_lock
        add_effects(effects_of_builtin(use.name), context);
    if (found.objects.empty() && found.builtin_volatility == 0) add_unresolved(use, context);
    if (found.has_domain)
        add_name({type, use.schema, use.name, 0, true}, context.below(origin::call));
    // These create the temporary schema if it comes first in the path.
    if (use.what == function && use.name.starts_with("current_schema") &&
        scopes_[context.scope].may_create_temporary())
        add_effects(effect::needs_primary, context);

    const bool is_relation = use.what == relation || use.what == dropped_relation;
    if ((use.what == relation || use.what == type) &&
        (use.schema.empty() || is_temp_schema(use.schema)))
        facts_.searched_names.push_back(use.name);
    const bool is_ddl = use.what == dropped_relation ||
                        use.events == (table_event::maintain | table_event::defaults);
    if (context.is_in_text) {
        facts_.reads_temporary_table |= is_relation && is_temp_schema(use.schema);
        if (is_relation && !found.objects.empty()) facts_.names_no_permanent_relation = false;
    } else {
        if (is_ddl && !found.objects.empty()) add_effects(effect::unknown, context);
        // Whether the session still has temporary tables takes a check.
        if (use.what == dropped_relation) add_effects(effect::leaves_state, context);
    }
    if (context.is_deferred && use.schema.empty() &&
        (use.events != 0 || (use.what == function && !found.objects.empty())))
        add_effects(effect::writes_unknown, context);

    for (const auto each : found.objects) {
        if (use.what == type) {
            if (each >= first_user_oid)
                reach(entry_kind::type, each, context, table_event::insert | use.events);
        } else if (use.what == operator_ && use.is_optional) {
            reach_overload(each, context.below(origin::call));
        } else if (!is_relation) {
            reach(entry_kind::function, each, context.below(origin::call));
        } else if (use.what == relation) {
            reach(use.events == 0 ? entry_kind::relation : entry_kind::relation_writes, each,
                  context, use.events);
        }
    }
}

void code_walk::reach_cast(oid function, const call_context& context)
{
    reach(entry_kind::function, function, context);
    const auto* const entry = names_.find<function_entry>({entry_kind::function, function});
    if (!entry) return;
    has_type_with_code_ |= (entry->code.effects & (effect::unknown | effect::leaves_state)) != 0 ||
                           (!entry->is_immutable && entry->code.uses_objects());
}

/// Most extensions overload "=", which nearly every statement has. Of such an operator in C, only
/// the coercion of its operands can matter.
void code_walk::reach_overload(oid function, const call_context& context)
{
    const auto* const entry = names_.find<function_entry>({entry_kind::function, function});
    const bool is_pure =
        entry && entry->is_immutable && entry->code.effects == 0 && !entry->code.uses_objects();
    reach(entry_kind::function, function, is_pure ? context.in_coercion() : context);
}

/// No text has to name a cast from a type. It may be applied wherever a value is used.
void code_walk::add_casts(oid type, bool is_target, const call_context& context)
{
    if (!environment_) return;
    auto implicit = context;
    implicit.is_in_function = true;
    for (const auto& each : environment_->casts) {
        if (each.source == type) {
            cast_sources_.insert(type);
            reach_cast(each.function, implicit);
        }
        if (each.target == type)
            inbound_casts_.emplace_back(each, is_target ? context : context.in_coercion());
    }
}

/// A cast to a type only runs if there is a value of its source type. Any "=" may compare
/// geometries, for example, but few statements have a topogeometry, whose cast runs dynamic SQL.
void code_walk::reach_inbound_casts()
{
    std::erase_if(inbound_casts_, [this](const auto& each) {
        const auto& [cast, context] = each;
        const bool has_source = cast.source < first_user_oid || cast_sources_.contains(cast.source);
        if (has_source) reach_cast(cast.function, context);
        return has_source;
    });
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
    facts_.reads_system_catalog |= visit.context.is_in_text && relation->is_system;
    if (inner.decides_route()) {
        facts_.reads_unlogged_table |= relation->has_unlogged;
        facts_.reads_foreign_table |= relation->has_foreign;
        facts_.hides_rows |= relation->has_row_security;
    }
    // PostgreSQL does not check that an IMMUTABLE function reads no table.
    if (relation->is_system || inner.is_in_function) add_effects(effect::varies, inner);
    if (relation->kind == 'S') add_effects(effect::reads_server_state, inner);
    add_code(relation->code, inner);
    add_casts(relation->row_type, false, inner);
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
    note_code(context);
}

/// nextval() in a default is so common that it does not count as code.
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
    auto events = visit.events;
    // A row that moves to another partition is deleted and inserted.
    if ((events & update) != 0 && relation->kind == 'p') events |= insert | delete_;
    if ((events & maintain) == 0) add_written(*relation, inner);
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

void code_walk::visit_function(const object_visit& visit)
{
    const auto* const function = names_.find<function_entry>({visit.kind, visit.object});
    if (!function) return;
    const auto& context = visit.context;
    // In a view it only counts as volatile, which the function lists may override.
    constexpr oid pg_is_in_recovery = 3810;
    auto declared = function->declared_effects;
    if (visit.object == pg_is_in_recovery && !context.is_in_function)
        declared &= ~effect::reads_server_state;
    add_effects(declared, context);
    if (visit.object < first_user_oid) return;
    has_user_function_ = true;
    if ((function->declared_effects & effect::is_volatile) != 0 && context.from != origin::write &&
        !context.is_coercion)
        note_code(context);
    for (const auto each : function->support_functions) reach(visit.kind, each, context);
    auto inner = context;
    inner.is_in_function = true;
    inner.is_in_immutable |= function->is_immutable;
    // The defaults and domains of arguments are evaluated by the caller.
    for (const auto each : function->code.functions) reach(visit.kind, each, inner);
    for (const auto each : function->code.types)
        reach(entry_kind::type, each, inner, table_event::insert);
    if (function->search_path && function->search_path->find("$user") == std::string::npos)
        inner.is_deferred = false;
    add_code(function->code, with_scope(inner, function->search_path, function->user));
}

void code_walk::visit_type(const object_visit& visit)
{
    const auto* const type = names_.find<type_entry>({visit.kind, visit.object});
    if (!type) return;
    const auto inner = visit.context.below(origin::call);
    const bool is_made = visit.events != 0;
    has_type_with_code_ |= type->is_domain;
    add_casts(visit.object, is_made, inner);
    for (const auto each : type->parts) reach(visit.kind, each, inner, visit.events);
    add_code(type->checks, is_made ? inner : inner.in_coercion());
    if (!is_made) return;
    if (type->input_function >= first_user_oid)
        reach(entry_kind::function, type->input_function, inner);
    else if (visit.context.is_in_text)
        add_effects(effect::varies, inner);  // the input of a domain or a row may be 'now'
    if ((visit.events & table_event::defaults) != 0)
        add_defaults(type->default_value, visit.events, inner);
}

void code_walk::finish()
{
    using namespace effect;
    const auto has = [this](unsigned any) { return (effects_ & any) != 0; };
    if (names_.has_gap() || has_truncated_name_ || visited_.size() >= visit_count_max) {
        add_effects(unknown | is_volatile, {});
        facts_.tables_are_all = facts_.names_no_permanent_relation = false;
    }
    result_.is_provisional = names_.is_provisional();
    if (result_.is_provisional) facts_.has_unresolved_name = facts_.may_answer_otherwise = true;
    facts_.temporary_tables_are_plain =
        !has_type_with_code_ &&
        !(may_store_calls_ && (has_user_function_ || has(sets_state | reads_sequence | unknown)));
    // CREATE TABLE AS keeps the types of its query, whose code a later statement runs.
    if (code_creates_table_ && has_type_with_code_) effects_ |= unknown;

    for (auto* const each : {&facts_.tables, &facts_.trees, &facts_.written_tables,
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
    facts_.code_is_read_only = !code_writes_ && !has(unknown | writes_unknown);
    facts_.code_creates_table = code_creates_table_;
    facts_.code_takes_numbers = has(advances_sequence) || (code_writes_ && facts_.numbers_rows);
    facts_.code_reads_numbers = has(reads_sequence);
    facts_.computes_setting_name = has(computes_setting_name);
    facts_.version = names_.version();
    facts_.names = names_.names();

    // A text may create the temporary table that it uses.
    facts_.numbers_rows |= std::erase_if(facts_.missing_relations, [this](const auto& each) {
                               return std::ranges::binary_search(facts_.temporary_tables, each);
                           }) > 0;
    if (facts_.has_unresolved_name) facts_.missing_relations.clear();
    facts_.has_unresolved_name |= !facts_.missing_relations.empty();
}

resolution code_walk::run(std::string_view namespace_key, const query_facts& text)
{
    environment_ = names_.find<environment_entry>({});
    const auto key = path_key(store_, namespace_key);
    // While the environment is stale, the key may be about to change.
    const auto* const path =
        names_.is_complete() || store_.peek(key) ? names_.find<path_entry>(key) : nullptr;
    code_summary code;
    for (const auto& each : text.statements) add_names(each, code);
    code.compact();
    if (path) {
        scopes_.push_back({path->setting, path->user, path->schemas, true});
        result_.signature = std::hash<std::string>{}(path->signature);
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
    // Names beyond ASCII wait until the encoding is known.
    std::erase_if(code.names, [path](const name_use& each) {
        return each.name.empty() || (!path && std::ranges::any_of(each.name, is_high));
    });
    facts_.names_no_permanent_relation = true;
    add_code(code, {});
    while (!pending_.empty()) {
        const auto visit = pending_.back();
        pending_.pop_back();
        switch (visit.kind) {
        case entry_kind::relation: visit_relation(visit); break;
        case entry_kind::relation_writes: visit_writes(visit); break;
        case entry_kind::function: visit_function(visit); break;
        default: visit_type(visit); break;
        }
        if (pending_.empty()) reach_inbound_casts();
    }
    finish();
    result_.has_new_rival = names_.has_new_rival();
    result_.missing = names_.take_missing();
    return std::move(result_);
}

}  // namespace

resolution resolve_text(catalog_store& store, revision floor, std::string_view namespace_key,
                        const query_facts& text)
{
    const bool is_ddl = !text.is_multi() && text.first().utility == utility_kind::evaluates;
    return code_walk{store, floor, is_ddl}.run(namespace_key, text);
}

}  // namespace pgtorii::routing
