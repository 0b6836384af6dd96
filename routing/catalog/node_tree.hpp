#pragma once

#include "routing/catalog/code_summary.hpp"

#include <string_view>

namespace pgtorii::routing {

/// Adds a stored expression or query, given as the text of a pg_node_tree. pg_depend cannot stand
/// in for it, because it has no rows for built-in functions. Source: PostgreSQL, outfuncs.c.
void add_node_tree(std::string_view tree, code_summary& into);

/// Returns the number at the start of `text`, or zero.
oid leading_oid(std::string_view text);

}  // namespace pgtorii::routing
