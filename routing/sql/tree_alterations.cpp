#include "routing/sql/tree_alterations.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/plpgsql.hpp"

#include <algorithm>
#include <initializer_list>
#include <iterator>

namespace pgtorii::routing {

namespace {

using relation_names = std::vector<std::string>;

bool is_among(std::string_view word, std::initializer_list<std::string_view> wanted)
{
    return std::ranges::any_of(wanted,
                               [word](auto each) { return equals_ignoring_case(word, each); });
}

bool has_rows(std::string_view object_type)
{
    return is_among(object_type,
                    {"OBJECT_TABLE", "OBJECT_VIEW", "OBJECT_MATVIEW", "OBJECT_FOREIGN_TABLE"});
}

/// Returns the items of a list, or none.
std::vector<tree_element> items_in(const tree_object& node, std::string_view key)
{
    std::vector<tree_element> items;
    if (tree_array list; node[key].get(list) == simdjson::SUCCESS) {
        for (const tree_element each : list) items.push_back(each);
    }
    return items;
}

/// Adds the name in a RangeVar.
void add_range_var(simdjson::simdjson_result<tree_element> found, relation_names& into)
{
    if (tree_object name; found.get(name) == simdjson::SUCCESS)
        into.push_back(joined(text_in(name, "schemaname"), text_in(name, "relname")));
}

void add_dropped(const tree_object& drop, relation_names& into)
{
    const auto type = text_in(drop, "removeType");
    for (const auto& each : items_in(drop, "objects")) {
        tree_object object;
        if (has_rows(type) && each["List"].get(object) == simdjson::SUCCESS) {
            const auto name = name_in(object, "items");
            into.push_back(joined(name.schema(), name.last()));
        } else if (type == "OBJECT_POLICY" && each["List"].get(object) == simdjson::SUCCESS) {
            // The policy's own name comes last.
            into.emplace_back(name_in(object, "items").schema());
        } else if (type == "OBJECT_SCHEMA" && each["String"].get(object) == simdjson::SUCCESS) {
            into.push_back(std::string{text_in(object, "sval")} + '.');
        }
    }
}

bool takes_something_away(const tree_element& command)
{
    std::string_view action;
    return command["AlterTableCmd"]["subtype"].get(action) == simdjson::SUCCESS &&
           is_among(action, {"AT_DropColumn", "AT_AlterColumnType", "AT_DetachPartition",
                             "AT_DropInherit", "AT_EnableRowSecurity", "AT_ForceRowSecurity"});
}

/// Adds what the statements of a DO block may alter. Dynamic SQL and nested blocks are not read.
void add_block(const tree_object& block, relation_names& into)
{
    for (const auto& option : items_in(block, "args")) {
        std::string_view source;
        if (option["DefElem"]["arg"]["String"]["sval"].get(source) != simdjson::SUCCESS) continue;
        const auto parts = split_plpgsql(source);
        if (!parts) continue;
        for (const auto& sql : parts->statements) {
            if (!is_among(lexer{sql}.next().text,
                          {"alter", "create", "drop", "refresh", "truncate"}))
                continue;
            std::ranges::copy(analyze(sql, {})->first().altered, std::back_inserter(into));
        }
    }
}

bool alters_its_relation(std::string_view type, const tree_object& node)
{
    if (type == "AlterTableStmt")
        return std::ranges::any_of(items_in(node, "cmds"), takes_something_away);
    if (type == "AlterObjectSchemaStmt") return has_rows(text_in(node, "objectType"));
    if (type == "RuleStmt") return flag_in(node, "replace");
    if (type == "RefreshMatViewStmt") return !flag_in(node, "concurrent");
    const auto renamed = type == "RenameStmt" ? text_in(node, "renameType") : "";
    return has_rows(renamed) || renamed == "OBJECT_COLUMN";
}

}  // namespace

std::vector<std::string> altered_relations(std::string_view type, const tree_object& node)
{
    relation_names found;
    if (alters_its_relation(type, node)) {
        add_range_var(node["relation"], found);
    } else if (type == "AlterPolicyStmt" ||
               (type == "CreatePolicyStmt" && !flag_in(node, "permissive"))) {
        add_range_var(node["table"], found);
    } else if (type == "TruncateStmt") {
        for (const auto& each : items_in(node, "relations")) add_range_var(each["RangeVar"], found);
    } else if (type == "ViewStmt" && flag_in(node, "replace")) {
        add_range_var(node["view"], found);
    } else if (type == "RenameStmt" && text_in(node, "renameType") == "OBJECT_SCHEMA") {
        found.push_back(std::string{text_in(node, "subname")} + '.');
    } else if (type == "DropStmt") {
        add_dropped(node, found);
    } else if (type == "DoStmt") {
        add_block(node, found);
    }
    return found;
}

}  // namespace pgtorii::routing
