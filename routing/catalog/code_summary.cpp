#include "routing/catalog/code_summary.hpp"

#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/custom_settings.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

template <class Item>
void sort_unique(std::vector<Item>& items)
{
    std::ranges::sort(items);
    items.erase(std::ranges::unique(items).begin(), items.end());
}

/// Returns what a statement does to its `targets`.
unsigned events_of_targets(const statement_facts& statement)
{
    using namespace table_event;
    if (statement.is_read) return 0;
    const unsigned by_defaults = statement.uses_defaults ? defaults : 0;
    const unsigned by_with =
        statement.has_modifying_with ? insert | delete_ | update | by_defaults : 0;
    switch (statement.kind) {
    case statement_kind::insert:
        return insert | defaults | by_with | (statement.updates_on_conflict ? update : 0);
    case statement_kind::copy_from:
    case statement_kind::copy_file: return insert | defaults | by_with;
    case statement_kind::update: return update | by_defaults | by_with;
    case statement_kind::delete_: return delete_ | by_with;
    case statement_kind::merge: return any_change;
    default: break;
    }
    switch (statement.utility) {
    case utility_kind::truncate: return table_event::truncate;
    case utility_kind::refresh: return refresh;
    case utility_kind::evaluates: return maintain | defaults;
    default: return statement.keeps_rows ? maintain : by_with;
    }
}

/// Whether a call may work without a function of that name in the catalog: it may be syntax of a
/// later version, or a cast such as uuid(x).
bool may_be_syntax(std::string_view function)
{
    function.remove_prefix(function.rfind('.') + 1);
    return effect_of_builtin(function) != function_effect::unknown || is_builtin_type(function);
}

/// Returns true for DDL on roles and tablespaces, which fires no event trigger.
bool is_shared_object_ddl(const statement_facts& statement)
{
    return statement.utility == utility_kind::defines && statement.scope == ddl_scope::cluster &&
           (statement.changed_names & ~environment_objects) == 0;
}

class name_collector {
public:
    name_collector(const statement_facts& statement, code_summary& into)
        : statement_(statement),
          into_(into)
    {
    }

    void add(name_use::kind what, std::string_view name, bool is_optional, unsigned events = 0)
    {
        const auto add_reading = [&](std::string_view schema, std::string_view last) {
            into_.names.push_back(
                {what, std::string{schema}, std::string{last}, events, is_optional});
        };
        const auto listed =
            std::ranges::equal_range(statement_.dotted_names, name, {},
                                     [](const auto& each) { return std::string_view{each.first}; });
        for (const auto& [whole, schema] : listed)
            add_reading(schema, name.substr(schema.empty() ? 0 : schema.size() + 1));
        is_optional |= !listed.empty();  // a statement may have both "a.b" and a.b
        const auto dot = name.find('.');
        if (dot == std::string_view::npos)
            add_reading({}, name);
        else
            add_reading(name.substr(0, dot), name.substr(dot + 1));
    }

private:
    const statement_facts& statement_;
    code_summary& into_;
};

}  // namespace

void code_summary::add_setting(std::string_view name, bool is_local)
{
    effects |= effect::leaves_state | effect::sets_state;
    // After a change of search_path, the role or an unknown setting, the names in the rest of the
    // code may resolve to something else.
    if (name.empty() || is_namespace_setting(name)) effects |= effect::unknown;
    if (!name.empty() && !name.contains('.')) return;
    if (is_checkable_setting(name))
        custom_settings.emplace_back(name);
    else if (!is_local)
        effects |= effect::computes_setting_name;
}

void code_summary::add_type(oid type)
{
    // Values of regproc to regtype, regclass[] and regtype[] print the current names of other
    // objects, so they can change without a write.
    const bool names_objects =
        type == 24 || (type >= 2202 && type <= 2206) || type == 2210 || type == 2211;
    if (names_objects) effects |= effect::varies;
    if (type >= first_user_oid) types.push_back(type);
}

void code_summary::compact()
{
    sort_unique(names);
    for (auto* const each : {&functions, &types, &relations, &written_relations})
        sort_unique(*each);
    sort_unique(custom_settings);
    sort_unique(temporary_tables);
}

std::size_t code_summary::bytes() const
{
    std::size_t total = names.capacity() * sizeof(name_use);
    for (const auto& each : names) total += each.schema.size() + each.name.size();
    for (const auto* const each : {&functions, &types, &relations, &written_relations})
        total += each->capacity() * sizeof(oid);
    for (const auto* const list : {&custom_settings, &temporary_tables}) {
        for (const auto& each : *list) total += sizeof(std::string) + each.size();
    }
    return total;
}

void add_names(const statement_facts& statement, code_summary& into)
{
    using enum name_use::kind;
    name_collector names{statement, into};
    const auto utility = statement.utility;
    if ((utility != utility_kind::none && utility != utility_kind::truncate) ||
        statement.is_reindex)
        into.effects |= effect::runs_ddl;
    for (const auto& each : statement.dropped) names.add(dropped_relation, each, true);
    if (utility == utility_kind::defines || utility == utility_kind::unknown) return;

    if (statement.creates_temp && !statement.created.empty()) {
        into.temporary_tables.emplace_back(without_temp_schema(statement.created));
        into.may_store_calls |=
            utility != utility_kind::runs_query &&
            (statement.relations.size() > 1 || statement.calls_unknown_function ||
             statement.calls_writing_function || !statement.operators.empty());
    }
    // In DDL a name need not be in the catalog: there is IF EXISTS, and types such as serial.
    const bool is_ddl = utility == utility_kind::evaluates;
    const auto add_relations = [&](const std::vector<std::string>& list, unsigned events) {
        const auto created = std::ranges::find(list, statement.created);
        for (auto each = list.begin(); each != list.end(); ++each) {
            if (each != created)
                names.add(relation, *each, is_ddl || *each == "system_user", events);
        }
    };
    add_relations(statement.relations, 0);
    if (const auto events = events_of_targets(statement)) add_relations(statement.targets, events);
    for (const auto& each : statement.functions) names.add(function, each, may_be_syntax(each));
    for (const auto& each : statement.operators) names.add(operator_, each, false);
    for (const auto& each : statement.symbols) names.add(operator_, each, true);
    // ADD COLUMN evaluates the default of a domain.
    for (const auto& each : statement.cast_types)
        names.add(type, each, is_ddl, is_ddl ? table_event::defaults : 0);
    for (const auto each : statement.parameter_types) into.add_type(each);
    for (const auto& each : statement.fields.all())
        into.names.push_back({field, {}, each, 0, true});
    if (statement.names_objects) into.effects |= effect::varies;
}

bool has_no_catalog_names(const query_facts& text)
{
    return std::ranges::all_of(text.statements, [](const statement_facts& each) {
        return (each.utility == utility_kind::none || is_shared_object_ddl(each)) && !each.block &&
               !each.names_objects && each.relations.empty() && each.functions.empty() &&
               each.operators.empty() && !each.uses_types() && each.fields.empty() &&
               each.symbols.empty();
    });
}

}  // namespace pgtorii::routing
