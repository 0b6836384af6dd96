#pragma once

// Part of tree_facts: the facts of one statement. For tree_*.cpp only.

#include "routing/sql/statement_facts.hpp"
#include "routing/sql/tree_node.hpp"

#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::routing {

/// One statement: visits every node of its tree and collects what stands anywhere in it.
class statement_reader {
public:
    explicit statement_reader(statement_facts& facts) : facts_(facts) {}

    /// `type` and `node`: the field in the statement's wrapper, e.g. "SelectStmt".
    void read(std::string_view type, const tree_object& node);

private:
    // tree_walk.cpp
    void walk(const tree_element& value);
    void walk_statement(std::string_view type, const tree_object& node);
    void walk_with(const tree_object& with, bool is_recursive);
    void visit_field(std::string_view key, const tree_element& value, const tree_object& parent);
    void note_name_of_with(const tree_element& with_query, int change);
    void add_relation(const tree_object& range_var, bool is_target);
    void add_function(const tree_object& call);
    void add_operator(const tree_object& node, std::string_view key);
    void add_syntax(std::string_view key, const tree_element& value);
    void add_fields(const tree_object& node, std::string_view key, std::size_t first);
    void add_symbol(std::string_view symbol);
    void add_type(const tree_object& type);
    void add_string(std::string_view text);
    std::string note_name(std::string_view schema, std::string_view name);

    // tree_utility.cpp
    void classify_utility(std::string_view type, const tree_object& node);
    void finish_utility(std::string_view type, const tree_object& node);

    // tree_set_config.cpp
    void add_set_config(const tree_object& node);
    void classify_select(const tree_object& node);

    // tree_classify.cpp
    void classify(std::string_view type, const tree_object& node);
    void classify_transaction(const tree_object& node);
    void classify_options(const tree_object& node, std::string_view key);
    void classify_set(const tree_object& node);
    void classify_isolation(const tree_object& node, std::string_view how);
    void classify_copy(const tree_object& node);
    void classify_explain(const tree_object& node);
    void classify_prepare(const tree_object& node);
    void classify_ddl(std::string_view type, const tree_object& node);
    void finish();
    void finish_targets();

    statement_facts& facts_;
    const tree_object* query_ = nullptr;  // the innermost one that is being visited
    // Names of WITH queries that are in sight, and how often: inner ones hide outer ones.
    std::unordered_map<std::string_view, int> with_names_;
    std::vector<std::string> fields_;  // until finish()
    name_mask also_changed_ = 0;       // by a subcommand or a constraint of DDL
    bool names_temp_ = false;

    bool is_analyzed_ = false;     // EXPLAIN ANALYZE
    bool explains_select_ = true;  // EXPLAIN of a SELECT
};

}  // namespace pgtorii::routing
