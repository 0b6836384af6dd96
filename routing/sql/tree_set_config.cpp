// Reads the calls of set_config() in a statement's tree.

#include "core/base/ascii.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/statement_reader.hpp"
#include "routing/sql/tree_arguments.hpp"

#include <algorithm>

namespace pgtorii::routing {

namespace {

constexpr std::size_t calls_with_columns_max = 16;

bool is_call_of(const tree_element& target, std::string_view function)
{
    tree_object call;
    return target["ResTarget"]["val"]["FuncCall"].get(call) == simdjson::SUCCESS &&
           is_builtin_name(name_in(call, "funcname"), function);
}

/// Returns true for current_setting() of a built-in setting. Drivers read the value that they are
/// about to replace.
bool reads_builtin_setting(const tree_element& target)
{
    tree_array arguments;
    return is_call_of(target, "current_setting") &&
           target["ResTarget"]["val"]["FuncCall"]["args"].get(arguments) == simdjson::SUCCESS &&
           std::ranges::all_of(arguments, [](const tree_element& each) {
               const auto given = read_call_argument(each, {"text"});
               return given.what == set_config_call::argument::kind::constant &&
                      !given.text.contains('.');
           });
}

}  // namespace

void statement_reader::add_set_config(const tree_object& node)
{
    auto& call = facts_.set_config_calls.emplace_back();
    tree_array arguments;
    if (node["args"].get(arguments) == simdjson::SUCCESS && arguments.size() == 3) {
        const tree_element first = arguments.at(0).value_unsafe();
        // Resolve FROM columns only for the first calls, because each call copies the constants in
        // FROM.
        const bool reads_from = facts_.set_config_calls.size() <= calls_with_columns_max;
        call = {.name_parts = read_name_parts(first, reads_from ? query_ : nullptr),
                .name = read_call_argument(first, {"text", "varchar"}),
                .value = read_call_argument(arguments.at(1).value_unsafe(), {"text", "varchar"}),
                .is_local = read_call_argument(arguments.at(2).value_unsafe(), {"bool"})};
    }
    const auto& name = facts_.told_settings.emplace_back(lower_case(call.name.text));
    const bool may_be_custom = name.empty() || name.contains('.');
    facts_.calls_set_config = true;
    facts_.keeps_custom_setting |= may_be_custom && !is_local(call);
}

void statement_reader::classify_select(const tree_object& node)
{
    // Accept only a select list and FROM, besides the two fields that every SelectStmt node has.
    const bool has_from = has(node, "fromClause");
    const std::size_t field_count = has_from ? 4 : 3;
    tree_array targets;
    if (node.size() > field_count || node["targetList"].get(targets) != simdjson::SUCCESS) return;
    if (targets.size() > assignment_count_max) return;
    bool sets_any = false;
    for (const tree_element each : targets) {
        if (is_call_of(each, "set_config"))
            sets_any = true;
        else if (!reads_builtin_setting(each))
            return;
    }
    facts_.only_defines_settings = sets_any;
    facts_.only_calls_set_config = sets_any && !has_from;
}

}  // namespace pgtorii::routing
