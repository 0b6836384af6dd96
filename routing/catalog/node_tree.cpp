#include "routing/catalog/node_tree.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <string>

namespace pgtorii::routing {

namespace {

// Source: PostgreSQL, pg_proc.dat, pg_type.dat and lockdefs.h.
constexpr oid nextval_oid = 1574;
constexpr oid set_config_oid = 2078;
constexpr oid row_exclusive_lock = 3;

bool is_current_setting(oid function)
{
    return function == 2077 || function == 3294;
}

bool is_date_or_time(oid type)
{
    return type == 1082 || type == 1083 || type == 1114 || type == 1184 || type == 1266;
}

/// Removes and returns the next word, which keeps an opening brace. A backslash escapes the blanks,
/// braces and leading digits of names, so no name can pass for a node or a number.
std::string_view take_tree_word(std::string_view& rest)
{
    const auto is_separator = [](char c) { return c == ' ' || c == '(' || c == ')' || c == '}'; };
    std::size_t start = 0;
    while (start < rest.size() && is_separator(rest[start])) ++start;
    auto end = start;
    while (end < rest.size() && !is_separator(rest[end])) end += rest[end] == '\\' ? 2 : 1;
    const auto word = rest.substr(start, end - start);
    rest.remove_prefix(std::min(end, rest.size()));
    return word;
}

/// Returns the first argument of the call that `rest` continues, or nothing unless it is a string
/// constant. A constant is a list of bytes, of which the first four are its length.
std::string constant_argument(std::string_view rest)
{
    constexpr std::size_t call_bytes_max = 2000;
    rest = rest.substr(0, call_bytes_max);
    rest.remove_prefix(std::min(rest.find('{'), rest.size()));
    rest = rest.substr(0, rest.find('}'));
    const auto list = rest.find('[');
    if (!rest.starts_with("{CONST ") || list == std::string_view::npos || !rest.ends_with(']'))
        return {};
    rest.remove_prefix(list + 1);
    std::string value;
    for (auto word = take_tree_word(rest); !rest.empty(); word = take_tree_word(rest))
        value.push_back(lower_case(static_cast<char>(leading_oid(word))));
    return value.erase(0, 4);
}

/// Whether a node is CURRENT_TIMESTAMP or the like, or a constant such as 'now'. `node` is the rest
/// of the tree from its opening brace.
bool is_transaction_time(std::string_view node)
{
    constexpr std::string_view keyword = "{SQLVALUEFUNCTION :op ";
    constexpr oid localtimestamp_n = 8;  // the last time in SQLValueFunctionOp, primnodes.h
    if (node.starts_with(keyword))
        return leading_oid(node.substr(keyword.size())) <= localtimestamp_n;
    return node.starts_with("{CONST ") && may_have_relative_time(constant_argument(node));
}

unsigned effects_of_node(std::string_view node)
{
    if (node == "{SQLVALUEFUNCTION") return effect::varies | effect::reads_setting;
    if (node == "{TABLESAMPLECLAUSE") return effect::varies;
    if (node == "{ROWMARKCLAUSE") return effect::locks_rows;
    if (node == "{NEXTVALUEEXPR") return effect::advances_sequence;
    return node.starts_with("{NOTIFY") ? effect::needs_primary : 0;
}

}  // namespace

oid leading_oid(std::string_view text)
{
    oid number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

void add_tree_call(oid function, std::string_view rest, code_summary& into)
{
    if (function == set_config_oid) {
        into.effects |= effect::is_volatile | effect::varies;
        into.add_setting(constant_argument(rest), false);
    } else if (is_current_setting(function)) {
        const auto name = constant_argument(rest);
        into.effects |= effect::reads_setting | effect::varies;
        if (is_server_setting(name)) into.effects |= effect::reads_server_state;
        if (is_checkable_setting(name)) into.custom_settings.push_back(name);
    } else if (function == nextval_oid) {
        into.effects |= effect::is_volatile | effect::varies | effect::advances_sequence;
    } else if (function != 0) {
        into.functions.push_back(function);
    }
}

void add_node_tree(std::string_view tree, code_summary& into)
{
    std::string_view field;
    oid relation = 0;
    for (auto word = take_tree_word(tree); !word.empty(); word = take_tree_word(tree)) {
        if (word.front() == '{') into.effects |= effects_of_node(word);
        if (is_transaction_time({word.data(), word.size() + tree.size()}))
            into.effects |= effect::reads_transaction_time;
        if (word.front() == ':') field = word;
        if (!is_digit(word.front())) continue;
        const auto number = leading_oid(word);
        if (field.ends_with("funcid") || field.ends_with("fnoid")) {
            add_tree_call(number, tree, into);
        } else if (field == ":relid") {
            relation = number;
            if (number != 0) into.relations.push_back(number);
        } else if (field == ":rellockmode") {
            if (number == row_exclusive_lock && relation != 0)
                into.written_relations.push_back(relation);
        } else if (field == ":resulttype" || field == ":funcresulttype" || field == ":consttype" ||
                   field == ":row_typeid" || field == ":typid" || field.ends_with("coltypes")) {
            into.add_type(number);
            // A text that is cast to a date or time may be 'now'.
            if (is_date_or_time(number) && tree.starts_with(" :resultcollid 0 :coerceformat"))
                into.effects |= effect::varies;
        }
    }
}

}  // namespace pgtorii::routing
