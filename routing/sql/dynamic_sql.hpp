#pragma once

#include "routing/sql/lexer.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// The text that PL/pgSQL's EXECUTE runs.
struct dynamic_sql {
    /// A name or literal that is quoted at run time is a placeholder here: see is_computed_name().
    std::string text;
    bool has_placeholders = false;
    /// The built-in operators and functions that make the text. The text is wrong if one of these
    /// names resolves to a user's overload.
    std::vector<std::string> builders;
};

/// Returns true if a name from such a text, or its schema, is only known at run time.
bool is_computed_name(std::string_view name);

/// Evaluates an expression that concatenates constants, quote_ident(), quote_literal(),
/// quote_nullable(), and format() with %I and %L. Its string tokens include their prefix.
/// Returns nullopt for any other expression, and if a quoted value may be more or less than one
/// token of the text. A backslash is not accepted either, since the value of
/// standard_conforming_strings at run time decides its meaning.
std::optional<dynamic_sql> evaluate_dynamic_sql(std::span<const token> expression);

}  // namespace pgtorii::routing
