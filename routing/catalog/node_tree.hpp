#pragma once

#include "routing/catalog/code_summary.hpp"

#include <string_view>

namespace pgtorii::routing {

/// Adds a stored expression or query, given as the text of a pg_node_tree. pg_depend cannot stand
/// in for it, because it has no rows for built-in functions. Source: PostgreSQL, outfuncs.c.
void add_node_tree(std::string_view tree, code_summary& into);

/// Returns the number at the start of `text`, or zero.
oid leading_oid(std::string_view text);

/// Adds one call of such a tree. `rest` is the tree after the function's OID, or empty if the
/// arguments are not known.
void add_tree_call(oid function, std::string_view rest, code_summary& into);

}  // namespace pgtorii::routing
