#pragma once

// The lexer and the parser assume the default text_rules. These functions tell whether their
// results also hold under other rules.

#include "routing/sql/fact_cache.hpp"

#include <string_view>

namespace pgtorii::routing {

/// Returns true if a server that applies `rules` finds the tokens that the lexer finds, and the
/// same names in them. Only the values of strings can then differ.
bool has_standard_tokens(std::string_view sql, const text_rules& rules);

/// Returns true if `facts` may depend on a string that has another value under `rules`. Requires
/// has_standard_tokens().
bool depends_on_misread_string(const query_facts& facts, std::string_view sql,
                               const text_rules& rules);

}  // namespace pgtorii::routing
