#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

struct condensed_statement {
    /// The statement without comments, with one fixed value for all constants of a kind, and
    /// without the items of a list that then repeat their predecessor. It has the names and clauses
    /// of the original.
    std::string text;
    /// The position of the original statement, as in statement_facts.
    std::uint32_t offset = 0;
    std::uint32_t length = 0;
};

/// Splits a text into statements and removes their data, in one pass. Returns nothing if the result
/// would exceed `bytes_max`, if a quote or bracket is left open, or if the text has Unicode
/// escapes.
std::vector<condensed_statement> condense(std::string_view sql, std::size_t bytes_max);

}  // namespace pgtorii::routing
