#pragma once

#include "ha/client/sql_reply.hpp"
#include "ha/discovery/discovery_answer.hpp"

namespace pgtorii::ha {

/// Reads the columns host, name, port and lag in the last result of backend_discovery_query, which
/// has succeeded. `default_port` applies to rows without a port.
discovery_answer read_server_list(const sql_reply& reply, int default_port);

}  // namespace pgtorii::ha
