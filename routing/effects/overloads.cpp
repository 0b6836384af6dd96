// Which overloads and casts a statement can call. pgtorii does not infer the types of expressions,
// so these rules only exclude those that would otherwise affect many unrelated statements.

#include "routing/effects/code_walk.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::routing {

namespace {

/// Common built-in types with comparison operators of their own, from pg_type.dat: bool, bytea,
/// the integers, text, the floats, char, date, the timestamps, numeric, uuid and jsonb.
bool has_own_comparisons(oid type)
{
    constexpr auto types = std::to_array<oid>(
        {16, 17, 20, 21, 23, 25, 700, 701, 1042, 1082, 1114, 1184, 1700, 2950, 3802});
    return std::ranges::binary_search(types, type);
}

const type_entry* find_user_type(name_resolver& names, oid type)
{
    return type < first_user_oid ? nullptr : names.find<type_entry>({entry_kind::type, type});
}

bool is_comparison(const name_use& use)
{
    constexpr auto symbols = std::to_array<std::string_view>({"=", "<>", "<", "<=", ">", ">="});
    return use.what == name_use::kind::operator_ && use.is_optional &&
           std::ranges::count(symbols, use.name) > 0;
}

bool is_base_type(const type_entry* type)
{
    return type && type->input_function >= first_user_oid;
}

/// Whether this is an effect-free comparison of an extension's types, as is usual in C. Only the
/// casts of the operands can matter then.
bool is_pure_comparison(name_resolver& names, const name_use& use, const function_entry& function)
{
    return is_comparison(use) && function.is_immutable && function.code.effects == 0 &&
           !function.code.uses_objects() &&
           std::ranges::all_of(function.code.types, [&names](oid each) {
               return is_base_type(find_user_type(names, each));
           });
}

/// Returns the enum that this comparison operator needs a value of, or zero. An untyped constant
/// could stand for the enum, but it takes the type of the other operand if that has the same
/// operator, and two such constants are compared as text.
oid compared_enum(name_resolver& names, const name_use& use, const std::vector<oid>& operands)
{
    if (!is_comparison(use) || operands.size() != 2) return 0;
    const auto [other, type] = std::ranges::minmax(operands);
    if (other != type && !has_own_comparisons(other)) return 0;
    const auto* const entry = find_user_type(names, type);
    if (!entry || !entry->is_enum) return 0;
    // Give up if a function has the enum's name: f(x) could then be an unnoticed cast to the enum.
    const auto* const namesake =
        names.find<name_entry>({entry_kind::function_name, 0, entry->name});
    return namesake && namesake->matches.empty() && namesake->builtin_volatility == 0 ? type : 0;
}

/// Returns the raster or topogeometry type among the arguments, or zero. postgis_topology and
/// postgis_raster overload common functions of geometries, partly with dynamic SQL. Those overloads
/// only read, and their arguments are not written as untyped constants.
oid postgis_argument(name_resolver& names, const std::vector<oid>& arguments)
{
    for (const auto each : arguments) {
        const auto* const entry = find_user_type(names, each);
        if (entry && entry->name == (is_base_type(entry) ? "raster" : "topogeometry")) return each;
    }
    return 0;
}

oid required_argument_type(name_resolver& names, const name_use& use,
                           const function_entry& function)
{
    const bool is_operator = use.what == name_use::kind::operator_;
    if (const auto type = compared_enum(names, use, function.arguments)) return type;
    const bool may_be_postgis =
        is_operator || use.name.starts_with("st_") || use.name == "geometrytype";
    return may_be_postgis ? postgis_argument(names, function.arguments) : 0;
}

/// Returns false if t.f cannot mean f(t) for a table t, unless its row type has a cast.
bool accepts_row_argument(const function_entry& function)
{
    constexpr oid json = 114;
    constexpr oid varchar = 1043;
    return !std::ranges::all_of(function.arguments, [](oid each) {
        return has_own_comparisons(each) || each == json || each == varchar;
    });
}

bool accepts_row_argument(name_resolver& names, const type_entry& domain)
{
    const auto* const base = find_user_type(names, domain.parts.empty() ? 0 : domain.parts.front());
    return base && !base->is_enum && !is_base_type(base);
}

}  // namespace

/// Records a cast that may have effects, in case the statement creates a temporary table. The
/// column types of such a table are known only at that time.
void code_walk::note_cast(oid function)
{
    const auto* const entry = names_.find<function_entry>({entry_kind::function, function});
    if (!entry) return;
    has_type_with_code_ |= (entry->code.effects & (effect::unknown | effect::leaves_state)) != 0 ||
                           (!entry->is_immutable && entry->code.uses_objects());
}

/// Returns a type of which the statement must have a value to call this overload, or zero if none
/// is known.
oid code_walk::required_type(const name_use& use, const function_entry& function,
                             const call_context& context)
{
    if (is_field_of_row(use, context)) return accepts_row_argument(function) ? 0 : castable_row;
    const auto type = required_argument_type(names_, use, function);
    const bool has_cast =
        type != 0 && environment_ &&
        std::ranges::count(environment_->casts, type, &environment_entry::cast::target) > 0;
    return has_cast ? 0 : type;
}

void code_walk::add_overloads(const name_use& use, const std::vector<oid>& functions,
                              const call_context& context)
{
    const auto inner = context.below(origin::call);
    bool has_other_meaning = use.is_optional;
    for (const auto each : functions) {
        const auto* const entry = names_.find<function_entry>({entry_kind::function, each});
        if (!entry) continue;
        if (is_pure_comparison(names_, use, *entry)) {
            add_operand_casts(*entry, inner);
        } else if (const auto type = required_type(use, *entry, context)) {
            waiting_overloads_.emplace(type, object_visit{entry_kind::function, each, 0, inner});
        } else {
            has_other_meaning = true;
            reach(entry_kind::function, each, inner);
        }
    }
    if (has_other_meaning) return;
    for (const auto each : functions) reach(entry_kind::function, each, inner);
}

/// f(x) and x.f are casts if a domain has that name and no function fits.
void code_walk::add_domain_casts(const name_use& use, const call_context& context)
{
    const name_use domain{name_use::kind::type, use.schema, use.name, 0, true};
    const auto inner = context.below(origin::call);
    if (!is_field_of_row(use, context)) return add_name(domain, inner);
    for (const auto each : names_.resolve(domain, scopes_[context.scope]).objects) {
        const auto* const type = names_.find<type_entry>({entry_kind::type, each});
        const object_visit visit{entry_kind::type, each, table_event::insert, inner};
        if (type && accepts_row_argument(names_, *type))
            reach(visit.kind, each, inner, visit.events);
        else
            waiting_overloads_.emplace(castable_row, visit);
    }
}

/// The text of dynamic SQL is not known if a user's object may hide a built-in that makes it.
void code_walk::add_text_builder(const name_use& use, const call_context& context)
{
    const auto resolve_as = [&](name_use::kind what) {
        return names_.resolve({what, use.schema, use.name, 0, true}, scopes_[context.scope])
            .objects;
    };
    // Each operand is a text or an untyped constant, for which PostgreSQL prefers text. The entry
    // of a built-in function has no arguments.
    const auto takes_texts = [this](oid function) {
        constexpr oid text = 25;
        const auto* const entry = names_.find<function_entry>({entry_kind::function, function});
        return entry && (entry->arguments.empty() || entry->arguments.front() == text) &&
               (entry->arguments.size() != 2 || entry->arguments.back() == text);
    };
    // f(x) may also be a cast.
    const bool is_overloaded =
        use.name == "||" ? std::ranges::any_of(resolve_as(name_use::kind::operator_), takes_texts)
                         : !resolve_as(name_use::kind::function).empty() ||
                               !resolve_as(name_use::kind::type).empty();
    if (is_overloaded) add_effects(effect::unknown, context);
}

/// A cast to a type counts only if the statement has a value of its source type: any "=" may
/// compare geometries, for example, but few statements have a topogeometry, whose cast runs dynamic
/// SQL.
void code_walk::add_inbound_cast(const environment_entry::cast& cast, const call_context& context)
{
    // Always count a cast from a built-in type, an array or a partition's row type: values of those
    // types are not tracked.
    const auto* const source = find_user_type(names_, cast.source);
    if (!source || source->name.empty() || source->is_inherited)
        return reach(entry_kind::function, cast.function, context);
    // Temporary tables are not tracked for IMMUTABLE casts, so any of them may have a column of the
    // source type. waiting_overloads_ allows for that.
    const auto* const entry = names_.find<function_entry>({entry_kind::function, cast.function});
    auto& waiting = entry && entry->is_immutable && entry->code.uses_objects() ? waiting_overloads_
                                                                               : waiting_casts_;
    waiting.emplace(cast.source, object_visit{entry_kind::function, cast.function, 0, context});
}

void code_walk::add_operand_casts(const function_entry& function, const call_context& context)
{
    if (!environment_) return;
    for (const auto& each : environment_->casts) {
        if (each.is_implicit && each.function != 0 &&
            std::ranges::count(function.code.types, each.target) > 0)
            add_inbound_cast(each, context);
    }
}

/// Adds the casts of a type. A cast from the type may be applied wherever a value is used, even if
/// the query does not name it.
void code_walk::add_casts(oid type, bool is_target, const call_context& context)
{
    value_types_.insert(type);
    if (!environment_) return;
    auto implicit = context;
    implicit.is_in_function = true;
    for (const auto& each : environment_->casts) {
        if (each.function == 0 || (each.source != type && each.target != type)) continue;
        if (each.source == type || each.source < first_user_oid) note_cast(each.function);
        if (each.source == type) reach(entry_kind::function, each.function, implicit);
        if (is_target && each.target == type) add_inbound_cast(each, context);
    }
}

/// Reaches the casts and overloads for whose types the statement may have values.
void code_walk::reach_waiting_casts()
{
    const bool has_any_type = may_use_temporary_table_ || (effects_ & effect::uses_cursor) != 0;
    for (const auto& [type, visit] : waiting_casts_) {
        if (value_types_.contains(type)) reach(visit.kind, visit.object, visit.context);
    }
    for (const auto& [type, visit] : waiting_overloads_) {
        if (has_any_type || value_types_.contains(type))
            reach(visit.kind, visit.object, visit.context, visit.events);
    }
}

}  // namespace pgtorii::routing
