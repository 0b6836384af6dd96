#pragma once

#include "routing/sql/statement_facts.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// What the source of a function or a DO block tells.
struct code_facts {
    /// Its statements and expressions, including dynamic SQL whose text is known. Only the name
    /// of a relation may be computed there: see is_computed_name().
    query_facts body;
    std::vector<std::string> builders;  ///< See dynamic_sql.
    bool is_complete = false;           ///< The code runs nothing but `body`.
    bool has_dynamic_sql = false;       ///< Some of `body` is dynamic SQL.
    bool may_read_sequence = false;     ///< Through a computed name.
    bool opens_cursor = false;
    bool has_time_literal = false;  ///< A constant may be 'now' or the like.
};

/// Analyzes code in SQL or PL/pgSQL. The facts of code in another language are not complete.
code_facts read_code(std::string_view language, std::string_view source);

/// Analyzes the body of a DO in PL/pgSQL. Returns null unless it only reads and changes rows, calls
/// routines, locks tables or notifies: anything else needs a check on the server anyway.
std::shared_ptr<const code_facts> read_block(std::string_view source);

}  // namespace pgtorii::routing
