#pragma once

#include "core/base/result.hpp"
#include "ha/view/cluster_view.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// An expression that tells running servers apart: the start time, as a hexadecimal number.
inline constexpr std::string_view server_identity_sql =
    "pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()), 'hex')";

/// Checks that a new connection to a discovered node leads to the server that the last probe has
/// verified. It compares the start time, or the system identifier if the user may not read the
/// former. Without I/O.
class identity_check {
public:
    /// Creates a check without a query, as for a configured node.
    identity_check() = default;
    explicit identity_check(const node_view& node);

    /// Returns the next query to send. Call it at each ReadyForQuery. When it returns nullopt,
    /// failure() has the result.
    std::optional<std::string> next_query();
    bool is_running() const { return is_running_; }
    void on_row() { failure_ = {}; }
    void on_error();
    error_code failure() const { return failure_; }

private:
    std::vector<std::string> clauses_;  // FROM or WHERE clauses to try, the last one first
    bool is_running_ = false;
    error_code failure_;
};

}  // namespace pgtorii::ha
