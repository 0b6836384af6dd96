#pragma once

#include "admin/rejoin/local_server.hpp"
#include "admin/rejoin/rejoin_plan.hpp"

#include <iosfwd>

/// The values of `pgtorii set-parameter` in postgresql.auto.conf of the stopped server.
namespace pgtorii::admin::rejoin {

/// Stores the values that a standby of this primary must have, except those that are on trial.
/// Returns the server's settings with them. A dry run only prints them.
ha::conninfo_options adopt_parameters(const local_server& server, const primary_facts& primary,
                                      bool is_dry_run, std::ostream& out);

/// Puts back the values from before a trial. Returns false if there is no trial. Its file stays,
/// so that adopt_parameters() leaves them alone at the next start.
bool undo_trial(const fs::path& directory);

}  // namespace pgtorii::admin::rejoin
