#include "routing/sql/tree_facts.hpp"

#include "routing/sql/statement_reader.hpp"
#include "routing/sql/tree_node.hpp"

#include <simdjson.h>

#include <string>
#include <unordered_set>

namespace pgtorii::routing {

namespace {

using sk = statement_kind;

/// Returns true if the constants and parameters of a statement have no bearing on its facts, apart
/// from those that a statement_key keeps.
bool ignores_constants(const statement_facts& facts)
{
    switch (facts.kind) {
    case sk::call: return !facts.effects_unknown && !facts.block && !facts.calls_set_config;
    case sk::select:
    case sk::insert:
    case sk::update:
    case sk::delete_:
    case sk::merge:
    case sk::execute:
    case sk::declare_cursor:
        return !facts.effects_unknown && !facts.has_into && !facts.calls_set_config;
    default: return false;
    }
}

/// Keeps the first occurrence of each name, so that it does not matter how often a list repeats an
/// item.
void remove_repeated_names(statement_facts& facts)
{
    for (auto* const names :
         {&facts.relations, &facts.functions, &facts.operators, &facts.targets}) {
        if (names->size() < 2) continue;
        std::unordered_set<std::string> seen;
        std::erase_if(*names, [&seen](const auto& each) { return !seen.insert(each).second; });
        names->shrink_to_fit();
    }
}

}  // namespace

struct tree_reader::parser {
    simdjson::dom::parser json;
};

// The parser keeps memory for the largest tree that it has seen, several times its size: not beyond
// this one.
constexpr std::size_t kept_json_bytes_max = 256 * 1024;

tree_reader::tree_reader() : parser_(std::make_unique<parser>()) {}
tree_reader::~tree_reader() = default;

bool tree_reader::read(std::string_view json, query_facts& facts)
{
    const bool is_read = read_tree(json, facts);
    if (json.size() > kept_json_bytes_max) parser_->json = simdjson::dom::parser();
    return is_read;
}

bool tree_reader::read_tree(std::string_view json, query_facts& facts)
{
    tree_element root;
    tree_array statements;
    if (parser_->json.parse(json.data(), json.size()).get(root) != simdjson::SUCCESS) return false;
    if (root["stmts"].get(statements) != simdjson::SUCCESS) return false;

    for (const tree_element item : statements) {
        tree_object wrapper;
        tree_object node;
        if (item["stmt"].get(wrapper) != simdjson::SUCCESS || wrapper.size() != 1) return false;
        const auto field = *wrapper.begin();
        if (field.value.get(node) != simdjson::SUCCESS) return false;
        auto& statement = facts.statements.edit().emplace_back();
        statement_reader reader(statement);
        reader.read(field.key, node);
        if (ignores_constants(statement)) remove_repeated_names(statement);

        if (tree_object position; item.get(position) == simdjson::SUCCESS) {
            statement.text_offset =
                static_cast<std::uint32_t>(number_in(position, "stmt_location"));
            statement.text_length = static_cast<std::uint32_t>(number_in(position, "stmt_len"));
        }
    }
    if (facts.statements.empty()) {
        auto& nothing = facts.statements.edit().emplace_back();
        nothing.kind = statement_kind::empty;
        nothing.stats_class = statement_class::select;
        nothing.destination = destination::balanced;
        nothing.is_read = true;
        nothing.counts_as_write = false;
    }
    facts.depends_on_literals = facts.is_multi() || !ignores_constants(facts.first());
    return true;
}

}  // namespace pgtorii::routing
