#pragma once

#include "core/base/session_key.hpp"
#include "protocol/pg_error.hpp"
#include "routing/sql/process_ids.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Rewrites a statement that uses pgtorii's session IDs as process IDs, since no server knows them.
// A call of pg_cancel_backend() or pg_terminate_backend() becomes a check of PostgreSQL's
// privileges. pgtorii signals the session when that check has passed.

namespace pgtorii::core {

/// The role and the server processes of a session that another session names by ID.
struct session_process {
    session_key key;
    std::uint32_t id = 0;                       ///< The session ID.
    std::string role;                           ///< The role that the session uses on the servers.
    std::map<int, std::uint32_t> backend_pids;  ///< By node.
    bool is_canceling = false;                  ///< A cancel request has yet to reach its server.
    int active_node = -1;                       ///< The node that runs its statement, if any.
    std::size_t servers_id = 0;                 ///< See cluster_context::servers_id().

    /// Returns zero if the session has no connection to the node.
    std::uint32_t backend_pid(int node) const
    {
        const auto found = backend_pids.find(node);
        return found == backend_pids.end() ? 0 : found->second;
    }
};

/// A statement's integer parameters, and the sessions that its process IDs refer to.
struct process_arguments {
    std::vector<std::optional<std::uint32_t>> parameters;
    std::map<std::uint32_t, session_process> sessions;  ///< By the ID in the statement.

    std::optional<std::uint32_t> value_of(const routing::integer_operand& operand) const;
};

/// A cancellation or termination of another session, pending its privilege check.
struct planned_signal {
    session_process target;
    bool terminates = false;
    std::chrono::milliseconds timeout{};
    std::string check;  ///< A query that fails unless the signal is permitted.
    /// The server signals our session ID only if permitted; its "unknown PID" warning shows that.
    bool is_confirmed_by_warning = false;
};

struct rewrite_options {
    std::uint32_t own_id = 0;
    int node = -1;
    bool replaces_own_id = false;  ///< pg_backend_pid() is to return `own_id`.
    /// A later statement may wait for the signal, while the server buffers the result of this one.
    bool has_successor = false;
};

struct rewritten_statement {
    /// Has the same parameters and result columns as the original.
    std::string sql;
    std::vector<planned_signal> signals;  ///< To be sent if the statement returns a row.
};

rewritten_statement rewrite_process_ids(std::string_view sql, const routing::process_id_uses& uses,
                                        const process_arguments& arguments,
                                        const rewrite_options& options);
/// Plain SQL cannot raise a chosen SQLSTATE, so a check fails by an invalid cast. Returns the error
/// that its message stands for.
std::optional<protocol::pg_error> signal_refusal(std::string_view message);

}  // namespace pgtorii::core
