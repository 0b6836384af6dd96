#pragma once

#include "admin/check/check_facts.hpp"
#include "ha/client/sql_connection_io.hpp"

namespace pgtorii::admin::check {

/// Reads a server's replication settings, including the names of its replication slots.
runtime::awaitable<replication_facts> read_replication_facts(ha::sql_connection& server);

}  // namespace pgtorii::admin::check
