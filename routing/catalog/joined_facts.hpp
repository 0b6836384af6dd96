#pragma once

#include "routing/catalog/catalog_facts.hpp"
#include "routing/sql/statement_facts.hpp"

#include <functional>
#include <optional>

namespace pgtorii::routing {

/// Returns the catalog facts of one statement, which are valid until the next call, or null.
using facts_source = std::function<const catalog_facts*(const query_facts_ptr& part)>;

/// Returns the catalog facts of a batch as the union of those of its statements, so that a new
/// combination of known statements needs no names resolved. Returns nullopt if the text must be
/// resolved as a whole, for example because a statement may use a table that another one creates.
std::optional<catalog_facts> join_facts_of_parts(const query_facts& text,
                                                 const facts_source& facts_of);

}  // namespace pgtorii::routing
