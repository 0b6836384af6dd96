#include "routing/sql/tree_arguments.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace pgtorii::routing {

namespace {

using name_part = set_config_call::name_part;
using tree_items = std::vector<tree_element>;

tree_items items_of(const simdjson::simdjson_result<tree_element>& list)
{
    tree_items items;
    if (tree_array array; list.get(array) == simdjson::SUCCESS) {
        for (const tree_element each : array) items.push_back(each);
    }
    return items;
}

tree_element without_casts(tree_element given, std::initializer_list<std::string_view> types,
                           bool is_array = false)
{
    tree_object type;
    const auto is_named = [&type](std::string_view each) {
        return is_builtin_name(name_in(type, "names"), each);
    };
    while (given["TypeCast"]["typeName"].get(type) == simdjson::SUCCESS && !has(type, "typmods") &&
           has(type, "arrayBounds") == is_array && std::ranges::any_of(types, is_named)) {
        if (given["TypeCast"]["arg"].get(given) != simdjson::SUCCESS) break;
    }
    return given;
}

name_part part_of_texts(const tree_items& texts)
{
    name_part part;
    for (const auto& each : texts)
        part.sources.push_back(read_call_argument(each, {"text", "varchar"}));
    return part;
}

/// Returns the position of a column of a FROM item. `unaliased` is its position by default names.
std::optional<std::size_t> position_in(const tree_object& item, std::string_view column,
                                       std::optional<std::size_t> unaliased)
{
    const auto aliases = items_of(item["alias"]["colnames"]);
    const auto found = std::ranges::find(aliases, column, constant_text);
    if (found != aliases.end()) return static_cast<std::size_t>(found - aliases.begin());
    return unaliased >= aliases.size() ? unaliased : std::nullopt;
}

std::optional<name_part> column_of_values(const tree_object& item, std::string_view column)
{
    const auto position =
        position_in(item, column, column == "column1" ? std::optional{0U} : std::nullopt);
    tree_items texts;
    for (const auto& row : items_of(item["subquery"]["SelectStmt"]["valuesLists"])) {
        const auto values = items_of(row["List"]["items"]);
        if (!position || *position >= values.size()) return std::nullopt;
        texts.push_back(values[*position]);
    }
    return texts.empty() ? std::nullopt : std::optional{part_of_texts(texts)};
}

name_part part_of_array(const tree_element& given)
{
    const auto array = without_casts(given, {"text", "varchar"}, true);
    if (const auto texts = items_of(array["A_ArrayExpr"]["elements"]); !texts.empty())
        return part_of_texts(texts);
    return {name_part::kind::array_elements, {read_call_argument(array, {})}};
}

std::optional<name_part> column_of_function(const tree_object& item, std::string_view alias,
                                            std::string_view column)
{
    using enum name_part::kind;
    tree_object call;
    if (item["functions"].at(0)["List"]["items"].at(0)["FuncCall"].get(call) != simdjson::SUCCESS)
        return std::nullopt;
    const auto name = name_in(call, "funcname");
    const auto is_json = [&name](const std::string& suffix) {
        return is_builtin_name(name, "json_" + suffix) || is_builtin_name(name, "jsonb_" + suffix);
    };
    const bool has_pairs = is_json("each") || is_json("each_text");
    const bool has_elements = is_json("array_elements") || is_json("array_elements_text");
    const bool is_first =
        has_pairs ? column == "key" : column == alias || (has_elements && column == "value");
    const auto position = position_in(item, column, is_first ? std::optional{0U} : std::nullopt);
    const auto arguments = items_of(call["args"]);
    if (position.value_or(0) >= arguments.size()) return std::nullopt;
    if (position && is_builtin_name(name, "unnest")) return part_of_array(arguments[*position]);
    const auto json = read_call_argument(arguments.front(), {"text", "json", "jsonb"});
    if (is_json("to_recordset")) return name_part{json_elements, {json}, std::string{column}};
    if (position && (has_pairs || is_json("object_keys"))) return name_part{json_keys, {json}};
    if (position && has_elements) return name_part{json_elements, {json}};
    return std::nullopt;
}

/// Splits the expression for a setting's name into parts. The functions return false for an
/// expression that only the server can evaluate.
class name_expression {
public:
    explicit name_expression(const tree_object* query) : query_(query) {}

    bool add(const tree_element& given)
    {
        const auto value = without_casts(given, {"text", "varchar"});
        tree_object node;
        if (value["A_Expr"].get(node) == simdjson::SUCCESS) return add_operation(node);
        if (value["FuncCall"].get(node) == simdjson::SUCCESS) return add_call(node);
        if (value["ColumnRef"].get(node) == simdjson::SUCCESS) return add_column(node);
        parts.push_back(part_of_texts({value}));
        return true;
    }

    std::vector<name_part> parts;

private:
    bool add_operation(const tree_object& node)
    {
        tree_element left;
        tree_element right;
        if (node["lexpr"].get(left) != simdjson::SUCCESS ||
            node["rexpr"].get(right) != simdjson::SUCCESS)
            return false;
        if (is_builtin_name(name_in(node, "name"), "||")) return add(left) && add(right);
        tree_object column;
        if (!is_builtin_name(name_in(node, "name"), "->>") ||
            left["ColumnRef"].get(column) != simdjson::SUCCESS || !add_column(column))
            return false;
        auto& part = parts.back();
        if (part.what != name_part::kind::json_elements || part.field) return false;
        part.field = read_call_argument(right, {}).text;
        if (constant_text(right) == "0") part.field = "0";
        return !part.field->empty();
    }

    bool add_call(const tree_object& call)
    {
        const auto name = name_in(call, "funcname");
        const auto arguments = items_of(call["args"]);
        if (arguments.empty() || flag_in(call, "func_variadic")) return false;
        if (is_builtin_name(name, "format"))
            return add_format(constant_text(arguments.front()), std::span{arguments}.subspan(1));
        // lower() can be treated like concat(), because names of settings are case-insensitive.
        return (is_builtin_name(name, "concat") || is_builtin_name(name, "lower")) &&
               std::ranges::all_of(arguments, [this](const auto& each) { return add(each); });
    }

    bool add_format(std::string_view format, std::span<const tree_element> arguments)
    {
        if (format.empty()) return false;
        for (;; arguments = arguments.subspan(1)) {
            const auto text = format.substr(0, format.find('%'));
            parts.emplace_back().sources.push_back(
                {.what = set_config_call::argument::kind::constant, .text = std::string{text}});
            format.remove_prefix(text.size());
            if (!format.starts_with("%s") || arguments.empty()) return format.empty();
            if (!add(arguments.front())) return false;
            format.remove_prefix(2);
        }
    }

    bool add_column(const tree_object& reference)
    {
        if (!query_ || std::exchange(has_column_, true)) return false;
        const auto from = items_of((*query_)["fromClause"]);
        if (from.size() != 1) return false;
        tree_object item;
        const bool is_function = from.front()["RangeFunction"].get(item) == simdjson::SUCCESS;
        if (!is_function && from.front()["RangeSubselect"].get(item) != simdjson::SUCCESS)
            return false;
        std::string_view alias;
        if (item["alias"]["aliasname"].get(alias) != simdjson::SUCCESS) alias = {};
        const auto column = name_in(reference, "fields");
        if (column.count > 1 && column.schema() != alias) return false;
        auto part = is_function ? column_of_function(item, alias, column.last())
                                : column_of_values(item, column.last());
        if (!part) return false;
        parts.push_back(*std::move(part));
        return true;
    }

    const tree_object* query_;
    bool has_column_ = false;
};

}  // namespace

set_config_call::argument read_call_argument(tree_element given,
                                             std::initializer_list<std::string_view> types)
{
    using kind = set_config_call::argument::kind;
    given = without_casts(given, types);
    tree_object node;
    if (given["ParamRef"].get(node) == simdjson::SUCCESS) {
        return {.what = kind::parameter,
                .number = static_cast<std::uint32_t>(number_in(node, "number"))};
    }
    if (given["A_Const"].get(node) != simdjson::SUCCESS) return {};
    if (flag_in(node, "isnull")) return {.what = kind::null};
    tree_object value;
    if (node["sval"].get(value) == simdjson::SUCCESS)
        return {.what = kind::constant, .text = std::string{text_in(value, "sval")}};
    if (node["boolval"].get(value) == simdjson::SUCCESS)
        return {.what = kind::constant, .text = flag_in(value, "boolval") ? "true" : "false"};
    // Some versions of libpg_query omit the value of a negative integer.
    if (node["ival"].get(value) == simdjson::SUCCESS && number_in(value, "ival") > 0)
        return {.what = kind::constant, .text = std::to_string(number_in(value, "ival"))};
    return {};
}

std::vector<name_part> read_name_parts(const tree_element& name, const tree_object* query)
{
    name_expression expression{query};
    if (!expression.add(name)) return {};
    return std::move(expression.parts);
}

}  // namespace pgtorii::routing
