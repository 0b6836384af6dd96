#include "routing/catalog/function_body.hpp"

#include "core/base/ascii.hpp"
#include "routing/catalog/native_effects.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/code_facts.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/dynamic_sql.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::routing {

namespace {

unsigned effects_of_utility(const statement_facts& statement)
{
    const auto utility = statement.utility;
    if (utility == utility_kind::truncate || utility == utility_kind::refresh) return 0;
    // The name resolver later finds out whether the named relations are permanent.
    if (statement.concerns_only_named) return 0;
    if (!statement.creates_temp || statement.changes_schema || statement.created.empty())
        return effect::unknown;
    if (utility != utility_kind::evaluates && utility != utility_kind::runs_query)
        return effect::unknown;
    return statement.drops_at_commit ? 0 : effect::leaves_state;
}

unsigned effects_of_kind(const statement_facts& statement)
{
    using enum statement_kind;
    if (statement.effects_unknown || statement.block || !statement.executed.empty())
        return effect::unknown;
    if (statement.utility != utility_kind::none) return effects_of_utility(statement);
    if (statement.has_into) return effect::unknown;
    switch (statement.kind) {
    case empty:
    case select:
    case insert:
    case update:
    case delete_:
    case merge:
    case call:
    case explain:
    case set:
    case set_constraints: return 0;
    case show: return effect::varies | effect::reads_setting;
    case lock: return effect::locks_rows;
    case notify: return effect::needs_primary;
    case listen: return effect::leaves_state;
    case maintenance: return statement.keeps_rows ? 0 : effect::unknown;
    default: return effect::unknown;
    }
}

void add_body_statement(const statement_facts& statement, code_summary& into)
{
    add_names(statement, into);
    into.effects |= effects_of_kind(statement);
    if (statement.tells_moment) into.effects |= effect::varies | effect::reads_setting;
    if (statement.reads_transaction_time) into.effects |= effect::reads_transaction_time;
    if (statement.has_row_lock) into.effects |= effect::locks_rows;
    if (statement.asks_of_server && !statement.reads_computed_setting)
        into.effects |= effect::reads_server_state;
    for (std::string_view name : statement.functions) {
        if (name.starts_with("pg_catalog.")) name.remove_prefix(name.find('.') + 1);
        const auto kind = effect_of_builtin(name);
        if (kind != function_effect::unknown && kind != function_effect::changes_setting)
            into.effects |= effects_of_builtin(name);
    }
    for (const auto& call : statement.set_config_calls)
        into.add_setting(lower_case(call.name.text), is_local(call));
    if (statement.kind == statement_kind::set)
        into.add_setting(statement.name, statement.change != setting_change::set);
}

/// Returns true if a PL/pgSQL block may have a handler for SQLSTATE 25006.
bool may_catch_read_only_error(std::string_view source)
{
    constexpr auto conditions = std::to_array<std::string_view>(
        {"others", "read_only_sql_transaction", "invalid_transaction_state", "'25006'", "'25000'"});
    lexer tokens{source};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        const auto is_named = [&each](auto name) { return equals_ignoring_case(each.text, name); };
        if (std::ranges::any_of(conditions, is_named)) return true;
    }
    return false;
}

/// Scans code that cannot be analyzed for the names of settings and functions. A session state
/// check follows such code, and can ask for custom settings only by name.
void add_hints(std::string_view source, code_summary& into)
{
    auto hints = scan_settings(source);
    if (hints.changes_session) into.effects |= effect::sets_state;
    if (hints.has_computed_name) into.effects |= effect::computes_setting_name;
    if (hints.has_computed_local_name) into.effects |= effect::computes_local_name;
    if (hints.reads_server_state) into.effects |= effect::reads_server_state;
    for (auto& each : hints.names) into.custom_settings.push_back(std::move(each));
    for (auto& [schema, name] : hints.calls) {
        if (effect_of_builtin(name) == function_effect::unknown)
            into.names.push_back({name_use::kind::function, schema, name, 0, true});
        else if (name != "set_config")
            into.effects |= effects_of_builtin(name);
    }
}

void add_builder(const std::string& name, code_summary& into)
{
    const auto dot = name.find('.');
    const auto schema = dot == std::string::npos ? "" : name.substr(0, dot);
    into.names.push_back({name_use::kind::text_builder, schema, name.substr(dot + 1), 0, true});
}

}  // namespace

void add_code_facts(const code_facts& code, code_summary& into)
{
    if (!code.is_complete) into.effects |= effect::unknown;
    if (code.has_dynamic_sql) into.effects |= effect::runs_dynamic_sql;
    if (code.has_time_literal) into.effects |= effect::reads_transaction_time;
    if (code.may_read_sequence) into.effects |= effect::reads_server_state;
    if (code.opens_cursor) into.effects |= effect::uses_cursor;
    for (const auto& each : code.body.statements) add_body_statement(each, into);
    for (const auto& each : code.builders) add_builder(each, into);
    for (auto& each : into.names) {
        if (each.what == name_use::kind::relation &&
            (is_computed_name(each.schema) || is_computed_name(each.name)))
            each = {name_use::kind::any_relation, {}, {}, each.events, true};
    }
}

void add_function_body(std::string_view language, std::string_view source, code_summary& into)
{
    const auto code = read_code(language, source);
    add_code_facts(code, into);
    if (language == "plpgsql" && may_catch_read_only_error(source))
        into.effects |= effect::catches_read_only_error;
    if ((into.effects & effect::unknown) != 0)
        add_hints(source, into);
    else if (code.has_dynamic_sql && scan_settings(source).reads_server_state)
        into.effects |= effect::reads_server_state;
}

}  // namespace pgtorii::routing
