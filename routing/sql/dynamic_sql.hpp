#pragma once

#include "routing/sql/lexer.hpp"

#include <optional>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::routing {

/// The text that PL/pgSQL's EXECUTE runs.
struct dynamic_sql {
    std::string text;
    /// The built-in operators and functions that make the text. The text is wrong if one of these
    /// names resolves to a user's overload.
    std::vector<std::string> builders;
};

/// Evaluates an expression that concatenates constants. Its string tokens include their prefix.
/// Returns nullopt for any other expression. A backslash is not accepted either, since the value of
/// standard_conforming_strings at run time decides its meaning.
std::optional<dynamic_sql> evaluate_dynamic_sql(std::span<const token> expression);

}  // namespace pgtorii::routing
