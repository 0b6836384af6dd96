#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>
#include <string>

namespace pgtorii::core {

// Sends effect checks: queries around a transaction with unknown effects, which show whether it has
// changed the catalog or name resolution. They use the extended protocol, because a Query would end
// the client's unnamed statement, which may be too long to be prepared again.

struct check_options {
    bool limits_lock_waits = true;  ///< Needs the right to call set_config().
    bool prepares = true;           ///< The checks stay prepared on the connection.
};

/// Sends a preamble and the effect check, which return one row each, and then `state_queries`. With
/// `prepares`, this fails with division_by_zero if code has dropped or replaced a prepared check.
void send_checks(session_home& home, server_link& link, std::span<const std::string> state_queries,
                 check_options options);
/// Returns false if the session has a statement with the name of a prepared check.
bool may_prepare_checks(const session_record& record);
/// Makes the next send_checks() prepare the checks again.
void forget_prepared_checks(server_link& link);

/// Queues an effect check ahead of the current request if that has unknown effects, so that earlier
/// writes to the catalogs are not taken for its DDL. `link` must be idle and outside a transaction,
/// which a failure of the check would abort.
void queue_counter_baseline(session_state& session, server_link& link);

}  // namespace pgtorii::core
