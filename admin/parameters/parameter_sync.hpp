#pragma once

#include "admin/parameters/server_session.hpp"

#include <string>

namespace pgtorii::admin::parameters {

struct sync_result {
    change_map changes;
    /// The standby keeps a higher limit until it has replayed the primary's restart.
    bool awaits_replay = false;
};

/// Gives servers the recorded values. The caller holds the lock on the primary.
class parameter_sync {
public:
    /// Reads the recorded values. Call it before update(). Throws parameter_error.
    runtime::awaitable<> read_primary(server_session& primary);
    /// Throws parameter_error, also for a server that is neither that primary nor a standby of it.
    runtime::awaitable<sync_result> update(server_session& server);

    const value_map& recorded() const { return recorded_; }
    const server_state& primary() const { return primary_; }

private:
    runtime::awaitable<> provide_fallback(server_session& server) const;

    value_map recorded_;
    server_state primary_;
    /// All WAL from here on was written under the primary's present limits.
    std::uint64_t limits_lsn_ = 0;
};

}  // namespace pgtorii::admin::parameters
