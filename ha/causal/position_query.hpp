#pragma once

#include "ha/causal/ticket_history.hpp"
#include "ha/client/sql_client.hpp"

#include <cstdint>
#include <optional>

namespace pgtorii::ha {

/// The sampler's queries for a WAL position, on one connection. A server that fails the query, for
/// example because it has become a standby, has no position.
class position_query {
public:
    /// Asks for the insert position (a primary) or the replay position (a standby), with its
    /// timeline. `with_snapshot` adds the other members of wal_position.
    void send(sql_client& client, bool of_primary, bool with_snapshot = false);
    /// Returns the position in the reply to the last query, if it has one.
    std::optional<wal_position> read(const sql_reply& reply);

private:
    bool asks_primary_ = false;
    bool may_prepare_ = true;
    bool may_identify_ = true;
    bool is_identified_ = false;
    std::optional<std::uint64_t> crash_marker_;  // no connection outlives a crash
};

}  // namespace pgtorii::ha
