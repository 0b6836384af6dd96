#pragma once

#include "core/session/parts/session_state.hpp"

// Identifies the run (the time between two restarts) of the primary that a connection leads to, for
// resolve_commits.
namespace pgtorii::core {

/// Returns true if the primary's current run must be queried before the next transaction on this
/// connection.
inline bool lacks_primary_run(const client& client, const checkout& checkout,
                              const server_link& link)
{
    return client.settings->resolve_commits && !link.run && link.status == 'I' &&
           link.node() == checkout.main_node() && !checkout.is_exclusive &&
           client.home.loop.now() >= link.next_run_query_at;
}

/// Parses the identity of the primary's run (since its last start or promotion) from the result of
/// its query. Returns nullopt if that has failed.
std::optional<primary_run> read_primary_run(session_state& session, const server_link& link,
                                            const query_result& result);

/// Queries the primary's run and stores it in `link`, or logs why commits cannot be resolved.
/// Returns false if the connection is lost.
runtime::task<bool> query_primary_run(session_state& session, server_link& link);

}  // namespace pgtorii::core
