// Reads the calls of set_config() in a statement's tree.

#include "core/base/ascii.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/statement_reader.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

bool is_builtin_name(const qualified_name& name, std::string_view wanted)
{
    return name.last() == wanted && (name.schema().empty() || name.schema() == "pg_catalog");
}

/// Returns true if a cast to this type leaves the value of an argument unchanged.
bool is_plain_cast(const tree_object& type, bool is_boolean)
{
    if (has(type, "typmods") || has(type, "arrayBounds")) return false;
    const auto name = name_in(type, "names");
    return is_boolean ? is_builtin_name(name, "bool")
                      : is_builtin_name(name, "text") || is_builtin_name(name, "varchar");
}

set_config_call::argument read_set_config_argument(const tree_array& arguments, std::size_t place)
{
    using kind = set_config_call::argument::kind;
    const bool is_boolean = place == 2;
    tree_element given;
    tree_object node;
    if (arguments.at(place).get(given) != simdjson::SUCCESS) return {};
    while (given["TypeCast"].get(node) == simdjson::SUCCESS) {
        tree_object type;
        if (node["typeName"].get(type) != simdjson::SUCCESS || !is_plain_cast(type, is_boolean) ||
            node["arg"].get(given) != simdjson::SUCCESS) {
            return {};
        }
    }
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

}  // namespace

void statement_reader::add_set_config(const tree_object& node)
{
    auto& call = facts_.set_config_calls.emplace_back();
    tree_array arguments;
    if (node["args"].get(arguments) == simdjson::SUCCESS && arguments.size() == 3) {
        call = {.name = read_set_config_argument(arguments, 0),
                .value = read_set_config_argument(arguments, 1),
                .is_local = read_set_config_argument(arguments, 2)};
    }
    const auto& name = facts_.told_settings.emplace_back(lower_case(call.name.text));
    const bool may_be_custom = name.empty() || name.find('.') != std::string::npos;
    facts_.calls_set_config = true;
    facts_.keeps_custom_setting |= may_be_custom && !is_local(call);
}

void statement_reader::classify_select(const tree_object& node)
{
    // Besides the targets there is no more than the two fields that every SELECT has.
    constexpr std::size_t field_count = 3;
    tree_array targets;
    if (node.size() > field_count || node["targetList"].get(targets) != simdjson::SUCCESS) return;
    if (targets.size() > assignment_count_max) return;
    facts_.only_calls_set_config = std::ranges::all_of(targets, [](const tree_element& target) {
        tree_object call;
        return target["ResTarget"]["val"]["FuncCall"].get(call) == simdjson::SUCCESS &&
               is_builtin_name(name_in(call, "funcname"), "set_config");
    });
}

}  // namespace pgtorii::routing
