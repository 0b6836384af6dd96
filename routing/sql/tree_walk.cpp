// What stands anywhere in a statement's tree: relations, functions, operators, casts, locks.

#include "core/base/ascii.hpp"
#include "routing/sql/builtin_functions.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/statement_reader.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::routing {

namespace {

bool is_data_change(std::string_view type)
{
    return type == "InsertStmt" || type == "UpdateStmt" || type == "DeleteStmt" ||
           type == "MergeStmt";
}

/// Nodes that may have a WITH clause. `larg` and `rarg` are the sides of UNION and its like.
bool is_query_node(std::string_view type)
{
    return type == "SelectStmt" || type == "larg" || type == "rarg" || is_data_change(type);
}

/// Returns the argument of current_setting(), or nullopt if it is no constant.
std::optional<std::string_view> constant_setting_name(const tree_object& call)
{
    tree_array arguments;
    tree_element name;
    if (call["args"].get(arguments) != simdjson::SUCCESS || arguments.at(0).get(name))
        return std::nullopt;
    if (tree_element inner; name["TypeCast"]["arg"].get(inner) == simdjson::SUCCESS) name = inner;
    std::string_view text;
    if (name["A_Const"]["sval"]["sval"].get(text) != simdjson::SUCCESS) return std::nullopt;
    return text;
}

/// Whether a reference names a column that only sequences have.
bool names_sequence_column(const tree_object& reference)
{
    const auto column = name_in(reference, "fields").last();
    return column == "last_value" || column == "is_called" || column == "log_cnt";
}

/// SELECT * FROM x, TABLE x: nobody needs a condition for a sequence's only row.
bool reads_whole_relation(const tree_object& select)
{
    tree_array sources;
    tree_array targets;
    if (has(select, "whereClause") || select["fromClause"].get(sources) != simdjson::SUCCESS ||
        sources.size() != 1 || sources.at(0)["RangeVar"].error() != simdjson::SUCCESS ||
        select["targetList"].get(targets) != simdjson::SUCCESS) {
        return false;
    }
    return std::ranges::any_of(targets, [](const tree_element& target) {
        tree_array fields;
        return target["ResTarget"]["val"]["ColumnRef"]["fields"].get(fields) == simdjson::SUCCESS &&
               fields.at(fields.size() - 1)["A_Star"].error() == simdjson::SUCCESS;
    });
}

/// The function that a node of PostgreSQL 16 or 17 is to an older server. Empty: it is no such
/// node.
std::string_view function_of_syntax(std::string_view key, const tree_element& value)
{
    constexpr std::pair<std::string_view, std::string_view> functions[] = {
        {"JsonArrayAgg", "json_arrayagg"},        {"JsonArrayConstructor", "json_array"},
        {"JsonObjectConstructor", "json_object"}, {"JsonParseExpr", "json"},
        {"JsonScalarExpr", "json_scalar"},        {"JsonSerializeExpr", "json_serialize"},
        {"MergeSupportFunc", "merge_action"},     {"JSON_EXISTS_OP", "json_exists"},
        {"JSON_QUERY_OP", "json_query"},          {"JSON_VALUE_OP", "json_value"}};
    if (key == "JsonFuncExpr" && value["op"].get(key) != simdjson::SUCCESS) return {};
    for (const auto& [node, function] : functions) {
        if (node == key) return function;
    }
    return {};
}

}  // namespace

void statement_reader::walk(const tree_element& value)
{
    if (tree_object node; value.get(node) == simdjson::SUCCESS) {
        for (const auto field : node) visit_field(field.key, field.value, node);
    } else if (tree_array list; value.get(list) == simdjson::SUCCESS) {
        for (const tree_element item : list) walk(item);
    }
}

/// A statement with what its WITH clause names: those names are no relations in it.
void statement_reader::walk_statement(std::string_view type, const tree_object& node)
{
    tree_object with;
    const bool has_with = node["withClause"].get(with) == simdjson::SUCCESS;
    facts_.may_read_sequence = facts_.may_read_sequence || reads_whole_relation(node);
    facts_.uses_defaults |= type == "InsertStmt" || type == "MergeStmt" || type == "CopyStmt";
    if (has_with) walk_with(with, flag_in(with, "recursive"));
    const auto* const outer = std::exchange(query_, &node);
    for (const auto field : node) {
        if (has_with && field.key == "withClause") continue;
        // The target of a change is a table, whatever WITH names.
        tree_object range_var;
        if (field.key == "relation" && is_data_change(type) &&
            field.value.get(range_var) == simdjson::SUCCESS) {
            add_relation(range_var, true);
            continue;
        }
        visit_field(field.key, field.value, node);
    }
    query_ = outer;
    if (!has_with) return;
    tree_array queries;
    if (with["ctes"].get(queries) != simdjson::SUCCESS) return;
    for (const tree_element each : queries) note_name_of_with(each, -1);
}

/// Each WITH query sees those before it, under RECURSIVE all of them.
void statement_reader::walk_with(const tree_object& with, bool is_recursive)
{
    tree_array queries;
    if (with["ctes"].get(queries) != simdjson::SUCCESS) return;
    if (is_recursive) {
        for (const tree_element each : queries) note_name_of_with(each, 1);
    }
    for (const tree_element each : queries) {
        walk(each);
        if (!is_recursive) note_name_of_with(each, 1);
    }
}

void statement_reader::note_name_of_with(const tree_element& with_query, int change)
{
    std::string_view name;
    if (with_query["CommonTableExpr"]["ctename"].get(name) != simdjson::SUCCESS) return;
    with_names_[name] += change;
}

void statement_reader::visit_field(std::string_view key, const tree_element& value,
                                   const tree_object& parent)
{
    if (is_query_node(key)) {
        if (is_data_change(key)) facts_.has_modifying_with = true;
        if (tree_object node; value.get(node) == simdjson::SUCCESS) walk_statement(key, node);
        return;
    }
    if (key == "FuncCall" || key == "funccall") {
        if (tree_object call; value.get(call) == simdjson::SUCCESS) add_function(call);
    } else if (key == "A_Expr") {
        if (tree_object node; value.get(node) == simdjson::SUCCESS) add_operator(node, "name");
    } else if (key == "operName" || key == "useOp") {
        add_operator(parent, key);
    } else if (key == "relname") {
        add_relation(parent, false);  // only RangeVar has this field
    } else if (key == "SQLValueFunction" || key == "RangeTableSample") {
        facts_.tells_moment = true;
        if (std::string_view op; value["op"].get(op) == simdjson::SUCCESS)
            facts_.reads_transaction_time |= op.ends_with("DATE") || op.contains("TIME");
    } else if (key == "SetToDefault") {
        facts_.uses_defaults = true;
    } else if (key == "LockingClause") {
        facts_.has_row_lock = true;
        return;  // FOR UPDATE OF names items of FROM, which may be aliases
    } else if ((key == "VariableSetStmt" || key == "setstmt") &&
               facts_.kind == statement_kind::ddl) {
        return;  // the SET clause of a function or role, which may name pg_temp
    } else if (key == "intoClause" || key == "CreateTableAsStmt" || key == "RefreshMatViewStmt") {
        facts_.has_into = true;  // the last two stand below EXPLAIN
    } else if (key == "ExecuteStmt") {
        if (tree_object node; value.get(node) == simdjson::SUCCESS)
            facts_.executed.emplace_back(text_in(node, "name"));
    } else if (key == "ColumnRef") {
        tree_object reference;
        if (value.get(reference) != simdjson::SUCCESS) return;
        facts_.may_read_sequence |= names_sequence_column(reference);
        add_fields(reference, "fields", 1);
    } else if (key == "RangeFunction") {
        facts_.may_have_scalar_field = true;
    } else if (key == "A_Indirection") {
        facts_.may_have_scalar_field = true;
        if (tree_object node; value.get(node) == simdjson::SUCCESS)
            add_fields(node, "indirection", 0);
    } else if (key == "usingClause" || key == "isNatural" || key == "CaseExpr" ||
               (key == "testexpr" && !has(parent, "operName"))) {
        add_symbol("=");
    } else if (key == "typeName" && facts_.utility != utility_kind::defines &&
               facts_.utility != utility_kind::unknown) {
        if (tree_object type; value.get(type) == simdjson::SUCCESS) add_type(type);
    } else if (key.starts_with("Json") || key == "MergeSupportFunc") {
        add_syntax(key, value);
    } else if (key == "sval") {
        if (std::string_view text; value.get(text) == simdjson::SUCCESS) add_string(text);
    } else if (key == "concurrent") {
        facts_.is_atomic_ddl = false;
    } else if (key == "behavior" && facts_.changes_schema &&
               text_in(parent, key) == "DROP_CASCADE") {
        facts_.scope = std::max(facts_.scope, ddl_scope::database);
        also_changed_ |= droppable_objects;
    } else if (key == "conname" && text_in(parent, "contype") != "CONSTR_CHECK" &&
               text_in(parent, "contype") != "CONSTR_FOREIGN") {
        also_changed_ |= mask_of(text_in(parent, key));  // also the name of its index
    }
    if (value.is_object() || value.is_array()) walk(value);
}

void statement_reader::add_string(std::string_view text)
{
    if (text.starts_with("pg_temp")) names_temp_ = true;
    // The body of a DO.
    if (facts_.kind == statement_kind::call && sets_custom_setting(text))
        facts_.keeps_custom_setting = true;
    if (facts_.utility != utility_kind::defines && !facts_.effects_unknown) return;
    const auto hints = scan_settings(text);
    facts_.names_settings |= !hints.names.empty() || hints.has_computed_name;
    if (facts_.kind != statement_kind::call || !hints.changes_session) return;
    // A local setting ends with its transaction, but its name stays defined on the connection.
    auto& names = facts_.told_settings;
    if (!facts_.keeps_custom_setting)
        names.insert(names.end(), hints.names.begin(), hints.names.end());
    if (facts_.keeps_custom_setting ? !names.empty() : hints.has_computed_local_name)
        names.emplace_back();
}

/// Returns "schema.name", or "name".
std::string statement_reader::note_name(std::string_view schema, std::string_view name)
{
    if (schema.contains('.') || name.contains('.'))
        facts_.dotted_names.emplace_back(joined(schema, name), schema);
    return joined(schema, name);
}

void statement_reader::add_relation(const tree_object& range_var, bool is_target)
{
    const auto schema = text_in(range_var, "schemaname");
    const auto name = text_in(range_var, "relname");
    if (!is_target && schema.empty()) {
        const auto known = with_names_.find(name);
        if (known != with_names_.end() && known->second > 0) return;
    }
    if (text_in(range_var, "relpersistence") == "t") facts_.creates_temp = true;
    if (is_temp_schema(schema)) {
        facts_.reads_temp_schema = true;
        names_temp_ = true;
    }
    if (schema == "pg_catalog" || (schema.empty() && name.starts_with("pg_"))) {
        facts_.reads_system_catalog = true;
    }
    if (name == "pg_prepared_statements") facts_.lists_statements = true;
    facts_.relations.push_back(note_name(schema, name));
    if (is_target) facts_.targets.push_back(facts_.relations.back());
}

namespace {

/// Called without OVER, such a name is that of a user's function.
bool is_window_function(std::string_view name)
{
    constexpr auto names = std::to_array<std::string_view>(
        {"cume_dist", "dense_rank", "first_value", "lag", "last_value", "lead", "nth_value",
         "ntile", "percent_rank", "rank", "row_number"});
    return std::ranges::binary_search(names, name);
}

}  // namespace

void statement_reader::add_function(const tree_object& call)
{
    auto name = name_in(call, "funcname");
    // The grammar of 16 and later qualifies these two by itself. An older server resolves the first
    // by search_path, and takes the second for a column or a table.
    const bool is_builtin = name.schema() == "pg_catalog";
    if (is_builtin && name.last() == "json_object") name = {.parts = {"json_object"}, .count = 1};
    if (is_builtin && name.last() == "system_user") {
        facts_.relations.emplace_back("system_user");
        facts_.tells_moment = true;
    }
    facts_.functions.push_back(note_name(name.schema(), name.last()));
    const bool lacks_window =
        is_window_function(name.last()) && !has(call, "over") && !flag_in(call, "agg_within_group");
    const bool may_be_builtin =
        name.schema().empty() ? !lacks_window : name.schema() == "pg_catalog";
    const auto effect = may_be_builtin ? effect_of_builtin(name.last()) : function_effect::unknown;
    if (name.last() == "pg_prepared_statement") facts_.lists_statements = true;
    if (may_be_builtin && asks_of_server(name.last())) facts_.asks_of_server = true;
    facts_.reads_transaction_time |= may_be_builtin && is_transaction_time_function(name.last());
    if (may_be_builtin && name.last() == "current_setting") {
        const auto setting = constant_setting_name(call);
        facts_.reads_computed_setting |= !setting;
        facts_.asks_of_server |= !setting || is_server_setting(*setting);
    }
    if (facts_.kind == statement_kind::ddl)
        facts_.names_settings |= name.last() == "current_setting" || name.last() == "set_config";
    // Without its schema a builtin name may be a user's own function, by its argument types.
    if (effect == function_effect::unknown || name.schema().empty()) facts_.asks_functions = true;
    facts_.calls_writing_function =
        facts_.calls_writing_function ||
        (effect != function_effect::read_only && effect != function_effect::unknown);
    switch (effect) {
    case function_effect::read_only:
    case function_effect::writing: break;
    case function_effect::unknown: facts_.calls_unknown_function = true; break;
    case function_effect::runs_query: facts_.writes_unknown = facts_.runs_texts = true; break;
    case function_effect::changes_setting: add_set_config(call); break;
    case function_effect::takes_advisory_lock: facts_.takes_advisory_lock = true; break;
    case function_effect::takes_number: facts_.takes_numbers = true; break;
    case function_effect::tells_number: facts_.tells_numbers = true; break;
    }
}

void statement_reader::add_syntax(std::string_view key, const tree_element& value)
{
    const auto function = function_of_syntax(key, value);
    if (function.empty()) return;
    facts_.functions.emplace_back(function);
    facts_.asks_functions = true;
}

/// The names in a list from its item `first` on. The others are stars and subscripts.
void statement_reader::add_fields(const tree_object& node, std::string_view key, std::size_t first)
{
    tree_array items;
    if (node[key].get(items) != simdjson::SUCCESS) return;
    std::size_t place = 0;
    for (const tree_element item : items) {
        std::string_view name;
        if (item["String"]["sval"].get(name) != simdjson::SUCCESS) continue;
        if (place++ >= first) fields_.emplace_back(name);
        // An older parser takes the keyword for a column.
        facts_.tells_moment |= name == "system_user";
    }
}

void statement_reader::add_symbol(std::string_view symbol)
{
    auto& symbols = facts_.symbols;
    const auto place = std::ranges::lower_bound(symbols, symbol);
    if (place == symbols.end() || *place != symbol) symbols.emplace(place, symbol);
}

void statement_reader::add_operator(const tree_object& node, std::string_view key)
{
    const auto name = name_in(node, key);
    const auto symbol = name.last();
    if (symbol.empty()) return;
    if (symbol[0] >= 'A' && symbol[0] <= 'Z') {  // BETWEEN and its like
        for (const auto* const each : {"<", "<=", ">", ">="}) add_symbol(each);
        return;
    }
    const bool may_be_builtin = name.schema().empty() || name.schema() == "pg_catalog";
    if (may_be_builtin && is_builtin_operator(symbol)) return add_symbol(symbol);
    facts_.operators.push_back(note_name(name.schema(), name.last()));
}

/// The target of a cast, of RETURNING in SQL/JSON, or the type of a table function's column.
void statement_reader::add_type(const tree_object& type)
{
    const auto name = name_in(type, "names");
    if (name.last().starts_with("reg") && is_builtin_type(name.last())) facts_.names_objects = true;
    const bool may_be_builtin = name.schema().empty() || name.schema() == "pg_catalog";
    if (name.count == 0 || (may_be_builtin && is_builtin_type(name.last()))) return;
    facts_.cast_types.push_back(note_name(name.schema(), name.last()));
}

}  // namespace pgtorii::routing
