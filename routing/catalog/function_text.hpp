#pragma once

#include "routing/catalog/catalog_question.hpp"

#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// What a look at the source of a function tells of what a call leaves with its session: settings,
/// temporary tables, locks, cursors, prepared statements.
struct function_text {
    /// No statement in it leaves anything by itself. What it calls, reads and writes may.
    bool is_clean = false;
    /// It calls nextval() or setval().
    bool takes_numbers = false;
    /// A statement in it may write rows.
    bool may_write = true;
    /// All of that, and more: every word may name a relation, a function or a type.
    std::vector<catalog_name> names;
};

/// `language` as in pg_language: others than "plpgsql" and "sql" are not clean. A look at tokens:
/// in doubt a text is not clean. Source: PostgreSQL, plpgsql-statements and sql-commands.
function_text read_function_text(std::string_view language, std::string_view text);

}  // namespace pgtorii::routing
