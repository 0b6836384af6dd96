#pragma once

#include "routing/sql/text_outline.hpp"

#include <cstdint>

namespace pgtorii::routing {

/// Returns libpg_query's fingerprint of a statement, or zero if the parser refuses it. `sql` must
/// be UTF-8 and within analyze_limits.
///
/// libpg_query hashes a subtree again for each list around it, which takes a quarter of a second
/// for 14,000 tokens in 20 subqueries. Such a statement gets a hash of its names, keywords and
/// operators instead. `share` is the statement's part of the bytes of its query, so that the bound
/// also holds for a query of many statements.
std::uint64_t fingerprint_of(const char* sql, const text_outline& shape, double share);

}  // namespace pgtorii::routing
