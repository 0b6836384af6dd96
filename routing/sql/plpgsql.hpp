#pragma once

#include "routing/sql/dynamic_sql.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// The SQL in a PL/pgSQL block.
struct plpgsql_parts {
    /// Its SQL statements, and a SELECT for each expression and for the type of each variable.
    std::vector<std::string> statements;
    std::vector<dynamic_sql> dynamic_statements;
    bool has_hidden_sql = false;  ///< It executes a text that is only known at run time.
    bool opens_cursor = false;
};

/// Splits a block where PL/pgSQL's grammar (pl_gram.y) hands over to the SQL parser. Only keywords,
/// labels and the names of variables are left out. Returns nullopt if the text is no such block.
///
/// libpg_query 17's pg_query_parse_plpgsql() cannot serve: it omits the initializers of record
/// variables, and rejects assignments to fields of row variables.
std::optional<plpgsql_parts> split_plpgsql(std::string_view source);

}  // namespace pgtorii::routing
