#pragma once

#include "ha/client/sql_client.hpp"
#include "ha/recovery/recovery_plan.hpp"

/// The queries of an online recovery on the primary. They call functions of the extension
/// pgpool_recovery, each of which runs a script from the primary's data directory and waits for it.
namespace pgtorii::ha::recovery_queries {

/// Disables the server's statement timeouts, because a base backup may take hours.
void disable_timeouts(sql_client& client);
void run_first_stage(sql_client& client, const recovery_plan& plan);
void start_target(sql_client& client, const recovery_plan& plan);

}  // namespace pgtorii::ha::recovery_queries
