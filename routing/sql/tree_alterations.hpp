#pragma once

#include "routing/sql/tree_node.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// Returns statement_facts::altered for a statement's node. DDL that only adds alters nothing.
std::vector<std::string> altered_relations(std::string_view type, const tree_object& node);

}  // namespace pgtorii::routing
