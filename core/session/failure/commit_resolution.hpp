#pragma once

#include "core/session/parts/session_state.hpp"

#include <optional>

namespace pgtorii::core {

/// The saved state of a connection that was lost during a commit.
struct lost_commit {
    lost_commit(const server_link& link, clock::time_point lost_at);

    int node;
    protocol::reply_ledger pending_replies;
    /// Identifies the lost primary since its last start or promotion. `seen_at` is the time of the
    /// loss.
    std::optional<primary_run> run;
};

/// Finds the outcome of the current request's commit, within failover_hold_timeout. If it was
/// committed, the request is completed as the lost server would have completed it.
runtime::task<commit_finding> resolve_commit(session_state& session, lost_commit lost);

}  // namespace pgtorii::core
