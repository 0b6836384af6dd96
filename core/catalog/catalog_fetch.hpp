#pragma once

#include "core/catalog/internal_connection.hpp"
#include "routing/catalog/catalog_namespace.hpp"
#include "routing/catalog/catalog_rows.hpp"

#include <map>
#include <string>
#include <vector>

namespace pgtorii::core {

using fetched_rows = std::map<routing::entry_key, std::vector<routing::catalog_row>>;

/// Reads the rows of all keys of `into` in one round trip. At most one key is a search path, which
/// is that of `space`. The queries run in a transaction that stays open for the next call, and
/// whose end restores the settings that sessions have left on the connection. The server might not
/// refresh its catalog caches during that transaction. A function that uses them, such as
/// pg_get_userbyid(), can miss a change until the next catalog check.
runtime::task<internal_connection::outcome> fetch_rows(internal_connection& connection,
                                                       const routing::catalog_namespace& space,
                                                       fetched_rows& into);

struct table_name {
    routing::oid object = 0;
    std::string name;
};

/// Lists tables that are likely to be used together with `table`. Like fetch_rows(), it leaves its
/// transaction open.
runtime::task<internal_connection::outcome> fetch_nearby_tables(internal_connection& connection,
                                                                routing::oid table,
                                                                std::vector<table_name>& into);

/// Returns the tag that identifies the query for this kind, in its rows and errors.
inline std::uint32_t query_tag(routing::entry_kind kind)
{
    if (kind == routing::entry_kind::relation_writes) kind = routing::entry_kind::relation;
    return static_cast<std::uint32_t>(kind) + 1;
}

}  // namespace pgtorii::core
