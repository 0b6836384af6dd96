#pragma once

#include <string_view>

namespace pgtorii::routing {

/// Whether PostgreSQL itself has an operator of this symbol. A user may have
/// another one with the same symbol for other types: see name_kind::implicit.
bool is_builtin_operator(std::string_view symbol);

/// Whether PostgreSQL itself has a type of this name ("int4", not "integer": as in pg_type).
bool is_builtin_type(std::string_view name);

/// Whether a setting tells if the server is a primary, by which clients look for one.
bool is_server_setting(std::string_view name);

/// Whether a setting is a characteristic of the current transaction, and ends with it. `name` is in
/// lower case here and below.
bool is_transaction_setting(std::string_view name);

/// Whether a setting decides what a name in SQL resolves to.
bool is_namespace_setting(std::string_view name);

/// Returns true for pg_temp, and for the temporary schema of any session.
inline bool is_temp_schema(std::string_view schema)
{
    return schema == "pg_temp" || schema.starts_with("pg_temp_");
}

inline std::string_view without_temp_schema(std::string_view name)
{
    return name.starts_with("pg_temp.") ? name.substr(name.find('.') + 1) : name;
}

}  // namespace pgtorii::routing
