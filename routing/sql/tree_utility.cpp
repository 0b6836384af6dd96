// Classifies DDL, TRUNCATE and REFRESH: which code they run, and what they change in the catalog.

#include "routing/sql/statement_reader.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::routing {

namespace {

struct utility_row {
    std::string_view node;
    utility_kind kind;
    ddl_scope scope;
    /// The field with the type of its object, which then decides the scope.
    std::string_view object_field{};
    name_mask names = all_names;  ///< The changed names, unless the statement narrows them.
};

/// The known DDL statements. One that is not listed may run any code, and change what all databases
/// share.
constexpr auto utility_rows = [] {
    using enum utility_kind;
    constexpr auto relations = ddl_scope::relations;
    constexpr auto database = ddl_scope::database;
    constexpr auto cluster = ddl_scope::cluster;
    constexpr auto environment = environment_objects;
    return std::to_array<utility_row>({
        {"AlterCollationStmt", defines, database, {}, 0},
        {"AlterDefaultPrivilegesStmt", defines, relations, {}, 0},
        {"AlterDomainStmt", defines, relations},
        {"AlterEnumStmt", defines, relations},
        {"AlterEventTrigStmt", defines, database, {}, environment},
        {"AlterFdwStmt", defines, database, {}, 0},
        {"AlterForeignServerStmt", defines, database, {}, 0},
        {"AlterFunctionStmt", defines, ddl_scope::functions},
        {"AlterObjectSchemaStmt", defines, database},
        {"AlterOpFamilyStmt", defines, database, {}, 0},
        {"AlterOperatorStmt", defines, database, {}, 0},
        {"AlterOwnerStmt", defines, cluster, "objectType"},
        {"AlterPolicyStmt", defines, relations},
        {"AlterPublicationStmt", defines, relations, {}, 0},
        {"AlterRoleStmt", defines, cluster, {}, environment},
        {"AlterSeqStmt", defines, relations},
        {"AlterStatsStmt", defines, relations, {}, 0},
        {"AlterSubscriptionStmt", defines, database, {}, 0},
        {"AlterTSConfigurationStmt", defines, database, {}, 0},
        {"AlterTSDictionaryStmt", defines, database, {}, 0},
        {"AlterTableSpaceOptionsStmt", defines, cluster, {}, 0},
        {"AlterTableStmt", evaluates, relations},
        {"AlterUserMappingStmt", defines, database, {}, 0},
        {"CommentStmt", defines, ddl_scope::none},
        {"CompositeTypeStmt", defines, relations},
        {"CreateAmStmt", defines, database, {}, 0},
        {"CreateCastStmt", defines, database, {}, environment},
        {"CreateDomainStmt", defines, relations},
        {"CreateEnumStmt", defines, relations},
        {"CreateEventTrigStmt", defines, database, {}, environment},
        {"CreateFdwStmt", defines, database, {}, 0},
        {"CreateForeignServerStmt", defines, database, {}, 0},
        {"CreateForeignTableStmt", evaluates, relations},
        {"CreateFunctionStmt", defines, ddl_scope::functions},
        {"CreateOpClassStmt", defines, database, {}, 0},
        {"CreateOpFamilyStmt", defines, database, {}, 0},
        {"CreatePolicyStmt", defines, relations},
        {"CreatePublicationStmt", defines, relations, {}, 0},
        {"CreateRangeStmt", defines, database},
        {"CreateRoleStmt", defines, cluster, {}, 0},
        {"CreateSchemaStmt", defines, database, {}, 0},
        {"CreateSeqStmt", defines, relations},
        {"CreateStatsStmt", defines, relations},
        {"CreateStmt", evaluates, relations},
        {"CreateSubscriptionStmt", defines, database, {}, 0},
        {"CreateTableAsStmt", runs_query, relations},
        {"CreateTableSpaceStmt", defines, cluster, {}, 0},
        {"CreateTrigStmt", defines, relations},
        {"CreateUserMappingStmt", defines, database, {}, 0},
        {"DefineStmt", defines, database},
        {"DropOwnedStmt", defines, cluster},
        {"DropRoleStmt", defines, cluster, {}, 0},
        {"DropStmt", defines, cluster, "removeType"},
        {"DropSubscriptionStmt", defines, database, {}, 0},
        {"DropTableSpaceStmt", defines, cluster, {}, 0},
        {"DropUserMappingStmt", defines, database, {}, 0},
        {"GrantRoleStmt", defines, cluster, {}, environment},
        {"GrantStmt", defines, cluster, "objtype"},
        {"IndexStmt", evaluates, relations},
        {"ReassignOwnedStmt", defines, cluster},
        {"RefreshMatViewStmt", refresh, ddl_scope::none},
        {"RenameStmt", defines, cluster, "renameType"},
        {"RuleStmt", defines, relations},
        {"SelectStmt", runs_query, relations},
        {"TruncateStmt", utility_kind::truncate, ddl_scope::none},
        {"ViewStmt", defines, relations},
    });
}();

bool is_object(std::string_view type, std::initializer_list<std::string_view> wanted)
{
    return std::ranges::contains(wanted, type.substr(type.find('_') + 1));
}

bool is_relation_object(std::string_view type)
{
    return is_object(type, {"TABLE", "VIEW", "SEQUENCE", "INDEX", "MATVIEW", "FOREIGN_TABLE"});
}

ddl_scope scope_of_object(std::string_view type)
{
    if (is_relation_object(type) ||
        is_object(type, {"COLUMN", "TABCONSTRAINT", "TRIGGER", "POLICY", "RULE", "DOMAIN",
                         "STATISTIC_EXT", "PUBLICATION"}))
        return ddl_scope::relations;
    if (is_object(type, {"FUNCTION", "PROCEDURE", "AGGREGATE", "OPERATOR", "TYPE"}))
        return ddl_scope::functions;
    const bool is_shared = is_object(type, {"ROLE", "DATABASE", "TABLESPACE", "PARAMETER_ACL"});
    return is_shared ? ddl_scope::cluster : ddl_scope::database;
}

/// Returns the names that DDL on any object of this type can change, other than by CASCADE.
name_mask names_of_object(std::string_view type)
{
    if (is_object(type, {"CAST", "EVENT_TRIGGER"})) return environment_objects;
    const bool has_no_entry =
        is_object(type, {"ACCESS_METHOD", "COLLATION", "CONVERSION", "FDW", "FOREIGN_SERVER",
                         "LARGEOBJECT", "OPCLASS", "OPFAMILY", "PUBLICATION", "SUBSCRIPTION",
                         "TSCONFIGURATION", "TSDICTIONARY", "TSPARSER", "TSTEMPLATE"});
    return has_no_entry ? 0 : all_names;
}

/// Returns true for an ALTER TABLE that neither scans nor rewrites its table.
bool only_redefines(const tree_object& node)
{
    tree_array commands;
    return node["cmds"].get(commands) == simdjson::SUCCESS &&
           std::ranges::all_of(commands, [](const tree_element& each) {
               std::string_view action;
               if (each["AlterTableCmd"]["subtype"].get(action) != simdjson::SUCCESS) return false;
               return action.starts_with("AT_Drop") || action.starts_with("AT_Enable") ||
                      action.starts_with("AT_Disable") ||
                      is_object(action,
                                {"ChangeOwner", "ColumnDefault", "SetStatistics", "SetStorage",
                                 "SetRelOptions", "ResetRelOptions", "ReplicaIdentity",
                                 "ForceRowSecurity", "NoForceRowSecurity", "AddInherit"});
           });
}

bool is_index_of_columns(const tree_object& node)
{
    tree_array keys;
    return !has(node, "whereClause") && node["indexParams"].get(keys) == simdjson::SUCCESS &&
           std::ranges::all_of(keys, [](const tree_element& each) {
               return each["IndexElem"]["name"].is_string();
           });
}

/// Returns the names of the functions, types, or tables of triggers and the like in a DROP. For
/// other objects, returns their class.
name_mask mask_of_dropped(const tree_object& node)
{
    const bool is_of_table = is_object(text_in(node, "removeType"), {"TRIGGER", "RULE", "POLICY"});
    tree_array objects;
    if (node["objects"].get(objects) != simdjson::SUCCESS) return droppable_objects;
    name_mask mask = 0;
    for (const tree_element each : objects) {
        tree_object name;
        if (each["ObjectWithArgs"].get(name) == simdjson::SUCCESS)
            mask |= mask_of(name_in(name, "objname").last());
        else if (each["TypeName"].get(name) == simdjson::SUCCESS)
            mask |= mask_of(name_in(name, "names").last()) | dependent_objects;
        else if (is_of_table && each["List"].get(name) == simdjson::SUCCESS)
            mask |= mask_of(name_in(name, "items").schema()) | dependent_objects | tree_members;
        else
            return droppable_objects;
    }
    return mask;
}

/// Returns the name of a function, operator or type that is granted, renamed, moved or given a new
/// owner. A schema, a role or an extension has a plain string instead, and may concern any name.
name_mask mask_of_altered(const tree_element& object)
{
    tree_object name;
    if (object["ObjectWithArgs"].get(name) == simdjson::SUCCESS)
        return mask_of(name_in(name, "objname").last());
    if (object["List"].get(name) == simdjson::SUCCESS)
        return mask_of(name_in(name, "items").last());
    return all_names;
}

name_mask mask_of_granted(const tree_object& node)
{
    // ON ALL ... IN SCHEMA adds no code to any statement.
    if (text_in(node, "targtype") != "ACL_TARGET_OBJECT") return droppable_objects;
    tree_array objects;
    if (node["objects"].get(objects) != simdjson::SUCCESS) return all_names;
    name_mask mask = 0;
    for (const tree_element each : objects) mask |= mask_of_altered(each);
    return mask;
}

}  // namespace

/// Finds the names whose catalog entries may change.
void statement_reader::finish_utility(std::string_view type, const tree_object& node)
{
    auto& mask = facts_.changed_names;
    if (mask != all_names) return;
    if (type == "DropOwnedStmt" ||
        (type == "DropStmt" && text_in(node, "behavior") == "DROP_CASCADE")) {
        mask = droppable_objects;
        return;
    }
    const bool creates_alone = !facts_.created.empty() && type != "RenameStmt" &&
                               (facts_.relations.size() == 1 || type == "ViewStmt" ||
                                facts_.utility == utility_kind::runs_query);
    if (creates_alone) {
        mask = mask_of(facts_.created) | (flag_in(node, "replace") ? dependent_objects : 0);
    } else if (type == "IndexStmt" && facts_.utility == utility_kind::defines) {
        mask = mask_of(text_in(node, "idxname"));
    } else if (type == "CreateFunctionStmt") {
        mask = mask_of(name_in(node, "funcname").last());
    } else if (tree_object function; node["func"].get(function) == simdjson::SUCCESS) {
        mask = mask_of(name_in(function, "objname").last());
    } else if (type == "CreateEnumStmt" || type == "AlterEnumStmt" || type == "AlterDomainStmt") {
        mask = mask_of(name_in(node, "typeName").last());
    } else if (type == "DefineStmt" &&
               is_object(text_in(node, "kind"), {"AGGREGATE", "OPERATOR", "TYPE"})) {
        facts_.scope = ddl_scope::functions;
        mask = mask_of(name_in(node, "defnames").last());
    } else if (type == "CreateDomainStmt") {
        mask = mask_of(name_in(node, "domainname").last());
    } else if (type == "DropStmt" && !facts_.concerns_only_named) {
        mask = mask_of_dropped(node);
    } else if (!facts_.relations.empty() || !facts_.dropped.empty()) {
        const bool spares_others =
            type == "GrantStmt" || type == "RuleStmt" || type.ends_with("PolicyStmt");
        mask = spares_others ? 0 : dependent_objects | tree_members;
        for (const auto& each : facts_.relations) mask |= mask_of(each);
        for (const auto& each : facts_.dropped) mask |= mask_of(each);
    } else if (type == "GrantStmt") {
        mask = mask_of_granted(node);
    } else if (tree_element object; node["object"].get(object) == simdjson::SUCCESS) {
        mask = mask_of_altered(object);
        // A type's array type changes with it.
        if (type != "AlterOwnerStmt") mask |= dependent_objects;
    }
    if (has(node, "newname")) mask |= mask_of(text_in(node, "newname"));
    mask |= also_changed_;
}

void statement_reader::classify_utility(std::string_view type, const tree_object& node)
{
    const auto row = std::ranges::find(utility_rows, type, &utility_row::node);
    facts_.utility = utility_kind::unknown;
    facts_.names_settings = type.ends_with("ExtensionStmt");
    facts_.is_atomic_ddl = type != "AlterDatabaseStmt";  // SET TABLESPACE commits twice
    if (row == utility_rows.end()) return;
    // ALTER DOMAIN evaluates the constraint in ADD CONSTRAINT and VALIDATE CONSTRAINT.
    const bool checks_domain = text_in(node, "subtype") == "C" || text_in(node, "subtype") == "V";
    if (!has(node, "schemaElts") && !checks_domain) facts_.utility = row->kind;
    const auto object = text_in(node, row->object_field);
    facts_.scope = object.empty() ? row->scope : scope_of_object(object);
    if (facts_.utility != utility_kind::unknown && text_in(node, "behavior") != "DROP_CASCADE") {
        facts_.changed_names =
            row->names & names_of_object(type == "DefineStmt" ? text_in(node, "kind") : object);
        // Only a rename affects the objects in a schema: one that is dropped without CASCADE is
        // empty.
        if (object == "OBJECT_SCHEMA" && type != "RenameStmt")
            facts_.changed_names = environment_objects;
    }
    // Widen the scope, so that the database's cached results are invalidated: these statements may
    // concern built-in objects, whose versions are not in the cache keys.
    if ((type == "GrantStmt" && text_in(node, "targtype") != "ACL_TARGET_OBJECT") ||
        (type != "DropStmt" && !object.empty() && facts_.scope == ddl_scope::functions))
        facts_.scope = std::max(facts_.scope, ddl_scope::database);

    tree_object created;
    const bool creates =
        (type == "CreateStmt" && node["relation"].get(created) == simdjson::SUCCESS) ||
        node["into"]["rel"].get(created) == simdjson::SUCCESS ||
        node["view"].get(created) == simdjson::SUCCESS ||
        node["base"]["relation"].get(created) == simdjson::SUCCESS ||
        node["intoClause"]["rel"].get(created) == simdjson::SUCCESS;
    if (creates)
        facts_.created = joined(text_in(created, "schemaname"), text_in(created, "relname"));

    if (type == "RenameStmt" && is_relation_object(object))
        facts_.created = text_in(node, "newname");

    tree_array objects;
    facts_.concerns_only_named = type == "IndexStmt";
    if (only_redefines(node)) facts_.utility = utility_kind::defines;
    if (tree_object table;
        is_index_of_columns(node) && node["relation"].get(table) == simdjson::SUCCESS) {
        facts_.utility = utility_kind::defines;
        facts_.dropped.push_back(
            note_name(text_in(table, "schemaname"), text_in(table, "relname")));
    }
    if (type != "DropStmt" || !is_relation_object(object) ||
        node["objects"].get(objects) != simdjson::SUCCESS)
        return;
    facts_.concerns_only_named = true;
    for (const tree_element each : objects) {
        tree_object list;
        if (each["List"].get(list) != simdjson::SUCCESS) {
            facts_.concerns_only_named = false;
            continue;
        }
        const auto name = name_in(list, "items");
        facts_.dropped.push_back(note_name(name.schema(), name.last()));
    }
}

}  // namespace pgtorii::routing
