#pragma once

// Reads the arguments of set_config() in a parse tree. For tree_*.cpp only.

#include "routing/sql/statement_facts.hpp"
#include "routing/sql/tree_node.hpp"

#include <initializer_list>

namespace pgtorii::routing {

inline bool is_builtin_name(const qualified_name& name, std::string_view wanted)
{
    return name.last() == wanted && (name.schema().empty() || name.schema() == "pg_catalog");
}

/// Reads a constant or parameter, which may be cast to these types.
set_config_call::argument read_call_argument(tree_element given,
                                             std::initializer_list<std::string_view> types);

/// Reads a concatenation of constants, parameters and at most one column of the FROM clause of
/// `query`, which may be null. Returns nothing for any other expression.
std::vector<set_config_call::name_part> read_name_parts(const tree_element& name,
                                                        const tree_object* query);

}  // namespace pgtorii::routing
