#include "routing/sql/process_columns.hpp"

#include "core/base/scope_exit.hpp"
#include "routing/sql/text_outline.hpp"
#include "routing/sql/tree_node.hpp"

#include <pg_query.h>

#include <algorithm>
#include <cstdint>
#include <string>

namespace pgtorii::routing {

namespace {

/// What a relation has under the name `pid`. A later enumerator overrides an earlier one.
enum class pid_column : std::uint8_t { none, system, unknown };

struct named_relation {
    std::string_view name;
    pid_column column;
};

/// The names that one query level can use.
struct scope {
    const scope* parent = nullptr;
    std::vector<named_relation> relations{};
    std::vector<named_relation> with_queries{};
    pid_column unqualified = pid_column::none;
};

void for_each_in(const tree_object& node, std::string_view key, auto visit)
{
    tree_array list;
    if (node[key].get(list) != simdjson::SUCCESS) return;
    for (const tree_element each : list) {
        if (tree_object item; each.get(item) == simdjson::SUCCESS) visit(item);
    }
}

pid_column find_in(const scope* at, std::vector<named_relation> scope::* list,
                   std::string_view name, pid_column otherwise)
{
    for (; at; at = at->parent) {
        const auto found = std::ranges::find(at->*list, name, &named_relation::name);
        if (found != (at->*list).end()) return found->column;
    }
    return otherwise;
}

/// Resolves `pid` or `*`, with the name of a relation or without.
pid_column resolve(const scope& at, std::string_view relation, bool is_star)
{
    if (!relation.empty()) return find_in(&at, &scope::relations, relation, pid_column::unknown);
    if (is_star || at.unqualified != pid_column::none) return at.unqualified;
    return at.parent ? resolve(*at.parent, {}, false) : pid_column::unknown;
}

/// Two columns of that name would be ambiguous, so the other relation has none.
pid_column side_by_side(pid_column one, pid_column other)
{
    return one == pid_column::system || other == pid_column::system ? pid_column::system
                                                                    : std::max(one, other);
}

pid_column column_of_table(const scope& at, const tree_object& table)
{
    const auto schema = text_in(table, "schemaname");
    const auto name = text_in(table, "relname");
    auto column = pid_column::unknown;
    if ((schema.empty() || schema == "pg_catalog") && name.starts_with("pg_")) {
        const bool lists_processes = name == "pg_locks" || name == "pg_stat_activity" ||
                                     name == "pg_stat_ssl" || name == "pg_stat_gssapi" ||
                                     name == "pg_stat_replication" ||
                                     name.starts_with("pg_stat_progress_");
        if (lists_processes) column = pid_column::system;
    }
    return schema.empty() ? find_in(&at, &scope::with_queries, name, column) : column;
}

class column_finder {
public:
    /// Visits any node of a query level.
    void visit(const tree_element& node, const scope& at)
    {
        if (tree_array list; node.get(list) == simdjson::SUCCESS) {
            for (const tree_element each : list) visit(each, at);
        } else if (tree_object fields; node.get(fields) == simdjson::SUCCESS) {
            for (const auto field : fields) visit_field(field.key, field.value, at);
        }
    }

    std::vector<std::size_t> take() { return std::move(offsets_); }

private:
    void visit_field(std::string_view key, const tree_element& value, const scope& at)
    {
        tree_object node;
        if (value.get(node) != simdjson::SUCCESS) return visit(value, at);
        if (key == "SelectStmt") {
            (void)visit_select(node, at);
        } else if (key == "ColumnRef") {
            const auto name = name_in(node, "fields");
            if (name.last() == "pid" && resolve(at, name.schema(), false) == pid_column::system)
                offsets_.push_back(static_cast<std::size_t>(number_in(node, "location")));
        } else if (key == "InsertStmt" || key == "UpdateStmt" || key == "DeleteStmt") {
            visit(value, {.unqualified = pid_column::unknown});
        } else {
            visit(value, at);
        }
    }

    /// Returns what the query has as its result column `pid`.
    pid_column visit_query(const tree_object& wrapper, std::string_view key, const scope& at)
    {
        tree_element query;
        if (wrapper[key].get(query) != simdjson::SUCCESS) return pid_column::unknown;
        if (tree_object select; query["SelectStmt"].get(select) == simdjson::SUCCESS)
            return visit_select(select, at);
        visit(query, at);
        return pid_column::unknown;
    }

    pid_column visit_select(const tree_object& select, const scope& outer)
    {
        scope at{.parent = &outer};
        if (tree_object with; select["withClause"].get(with) == simdjson::SUCCESS)
            visit_with(with, at);
        tree_object left;
        tree_object right;
        if (select["larg"].get(left) == simdjson::SUCCESS &&
            select["rarg"].get(right) == simdjson::SUCCESS) {
            const auto first = visit_select(left, at);
            return visit_select(right, at) == first ? first : pid_column::unknown;
        }
        auto joined = pid_column::none;
        for_each_in(select, "fromClause", [&](const tree_object& item) {
            joined = side_by_side(joined, visit_from(item, at));
        });
        at.unqualified = joined;
        for (const auto field : select) {
            if (field.key != "withClause" && field.key != "fromClause") visit(field.value, at);
        }
        auto result = has(select, "valuesLists") ? pid_column::unknown : pid_column::none;
        for_each_in(select, "targetList", [&](const tree_object& item) {
            if (tree_object target; item["ResTarget"].get(target) == simdjson::SUCCESS)
                result = std::max(result, column_of_target(target, at));
        });
        return result;
    }

    void visit_with(const tree_object& with, scope& at)
    {
        for_each_in(with, "ctes", [&](const tree_object& item) {
            tree_object query;
            if (item["CommonTableExpr"].get(query) != simdjson::SUCCESS) return;
            const auto column = visit_query(query, "ctequery", at);
            at.with_queries.push_back({text_in(query, "ctename"),
                                       has(query, "aliascolnames") ? pid_column::unknown : column});
        });
    }

    static pid_column column_of_target(const tree_object& target, const scope& at)
    {
        const auto label = text_in(target, "name");
        if (!label.empty() && label != "pid") return pid_column::none;
        tree_object reference;
        tree_array fields;
        if (target["val"]["ColumnRef"].get(reference) != simdjson::SUCCESS ||
            reference["fields"].get(fields) != simdjson::SUCCESS)
            return label.empty() ? pid_column::none : pid_column::unknown;
        const auto name = name_in(reference, "fields");
        if (name.count < fields.size()) return resolve(at, name.last(), true);
        if (name.last() == "pid") return resolve(at, name.schema(), false);
        return label.empty() ? pid_column::none : pid_column::unknown;
    }

    /// Adds an item of a FROM clause to `at`, and returns its unqualified column.
    pid_column visit_from(const tree_object& item, scope& at)
    {
        if (item.size() != 1) return pid_column::unknown;
        const auto [type, value] = *item.begin();
        tree_object node;
        if (value.get(node) != simdjson::SUCCESS) return pid_column::unknown;
        auto column = pid_column::unknown;
        if (type == "RangeVar")
            column = column_of_table(at, node);
        else if (type == "RangeSubselect")
            column = visit_query(node, "subquery", at);
        else if (type == "JoinExpr")
            column = visit_join(node, at);
        else
            visit(value, at);
        auto name = text_in(node, "relname");
        if (tree_object alias; node["alias"].get(alias) == simdjson::SUCCESS) {
            name = text_in(alias, "aliasname");
            if (has(alias, "colnames")) column = pid_column::unknown;
        }
        at.relations.push_back({name, column});
        return column;
    }

    pid_column visit_join(const tree_object& join, scope& at)
    {
        tree_object left;
        tree_object right;
        if (join["larg"].get(left) != simdjson::SUCCESS ||
            join["rarg"].get(right) != simdjson::SUCCESS)
            return pid_column::unknown;
        const auto first = visit_from(left, at);
        const auto second = visit_from(right, at);
        bool is_merged = flag_in(join, "isNatural");
        for_each_in(join, "usingClause", [&is_merged](const tree_object& item) {
            tree_object name;
            is_merged |=
                item["String"].get(name) == simdjson::SUCCESS && text_in(name, "sval") == "pid";
        });
        const auto column = is_merged ? std::max(first, second) : side_by_side(first, second);
        if (tree_element condition; join["quals"].get(condition) == simdjson::SUCCESS) {
            at.unqualified = column;
            visit(condition, at);
            at.unqualified = pid_column::none;
        }
        return column;
    }

    std::vector<std::size_t> offsets_;
};

}  // namespace

std::vector<std::size_t> find_process_columns(std::string_view sql)
{
    // The analyzer may have read a shortened text, and the parser recurses without a limit.
    if (!outline(sql, {}).is_bounded) return {};
    const auto parsed = pg_query_parse(std::string{sql}.c_str());
    const scope_exit release{[&parsed] { pg_query_free_parse_result(parsed); }};
    simdjson::dom::parser json;
    tree_element root;
    if (parsed.error || !parsed.parse_tree ||
        json.parse(std::string{parsed.parse_tree}).get(root) != simdjson::SUCCESS)
        return {};
    column_finder finder;
    finder.visit(root, {});
    return finder.take();
}

}  // namespace pgtorii::routing
