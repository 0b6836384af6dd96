#include "routing/sql/computed_relations.hpp"

#include "core/base/scope_exit.hpp"
#include "routing/sql/dynamic_sql.hpp"
#include "routing/sql/text_outline.hpp"
#include "routing/sql/tree_node.hpp"

#include <pg_query.h>

#include <algorithm>
#include <array>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::routing {

namespace {

constexpr auto sequence_columns =
    std::to_array<std::string_view>({"last_value", "log_cnt", "is_called"});
constexpr auto system_columns =
    std::to_array<std::string_view>({"cmax", "cmin", "ctid", "tableoid", "xmax", "xmin"});

/// Collects how a query refers to columns.
class column_uses {
public:
    /// The depth of the recursion is limited by the JSON parser.
    void visit(const tree_element& node, bool is_in_condition)
    {
        if (tree_array list; node.get(list) == simdjson::SUCCESS) {
            for (const tree_element each : list) visit(each, is_in_condition);
        }
        tree_object fields;
        if (node.get(fields) != simdjson::SUCCESS) return;
        for (const auto [key, value] : fields) {
            if (tree_object inner; value.get(inner) == simdjson::SUCCESS)
                note_node(key, inner, is_in_condition);
            hides_names_ |= key == "colnames" || key == "isNatural";
            if (tree_array list; key == "usingClause" && value.get(list) == simdjson::SUCCESS) {
                for (const tree_element each : list) columns_.push_back(constant_text(each));
            }
            visit(value, is_in_condition || key == "whereClause");
        }
    }

    /// Returns true if the query may use a column that only a sequence is known to have.
    bool may_use_sequence_column() const
    {
        return hides_names_ || std::ranges::any_of(columns_, [this](std::string_view each) {
                   return may_be_of_sequence(each);
               });
    }

    /// Returns true if the query has one relation, and its WHERE clause would fail on a sequence.
    bool rules_out_sequence() const
    {
        return source_count_ == 1 &&
               std::ranges::any_of(condition_columns_, [this](std::string_view each) {
                   return !may_be_of_sequence(each) && !std::ranges::contains(system_columns, each);
               });
    }

private:
    /// The name of a relation stands for its whole row, which a sequence has before PostgreSQL 14.
    bool may_be_of_sequence(std::string_view column) const
    {
        return is_computed_name(column) || std::ranges::contains(sequence_columns, column) ||
               relations_.contains(column);
    }

    void note_node(std::string_view kind, const tree_object& node, bool is_in_condition)
    {
        if (kind == "A_Star") {
            hides_names_ = true;
        } else if (kind == "ColumnRef") {
            const auto name = name_in(node, "fields");
            columns_.push_back(name.last());
            // In t.f, f may be a function of the whole row.
            if (is_in_condition && name.count == 1) condition_columns_.push_back(name.last());
        } else if (kind == "alias") {
            relations_.insert(text_in(node, "aliasname"));
            // New column names could be those that the condition uses.
            if (has(node, "colnames")) ++source_count_;
        } else if (kind.starts_with("Range") || kind == "JsonTable") {
            relations_.insert(text_in(node, "relname"));
            ++source_count_;
        }
    }

    std::set<std::string_view> relations_;  // names and aliases
    std::vector<std::string_view> columns_;
    std::vector<std::string_view> condition_columns_;
    std::size_t source_count_ = 0;  // the items of all FROM clauses
    bool hides_names_ = false;      // it uses columns without a reference by their own names
};

}  // namespace

bool may_read_computed_sequence(std::string_view sql)
{
    if (!outline(sql, {}).is_bounded) return true;  // the parser recurses without a limit
    const auto parsed = pg_query_parse(std::string{sql}.c_str());
    const scope_exit release{[&parsed] { pg_query_free_parse_result(parsed); }};
    simdjson::dom::parser json;
    tree_element root;
    if (parsed.error || !parsed.parse_tree ||
        json.parse(std::string{parsed.parse_tree}).get(root) != simdjson::SUCCESS)
        return true;
    column_uses uses;
    uses.visit(root, false);
    return uses.may_use_sequence_column() && !uses.rules_out_sequence();
}

}  // namespace pgtorii::routing
