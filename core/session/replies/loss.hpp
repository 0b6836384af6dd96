#pragma once

#include "protocol/pg_error.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// The circumstances in which a server connection is lost.
struct loss_situation {
    bool is_awaited = true;  ///< The client waits for a request that cannot run elsewhere.
    bool is_main = false;    ///< The connection took the session's writes, not only reads.
    bool has_unmovable_state = false;  ///< The session had state there that cannot be replayed.
    bool loses_setting = false;        ///< A SET outside a transaction block has no answer.
    bool is_terminated_by_admin =
        false;  ///< Only this connection was terminated; the server is up.
    /// A transaction block was open before or after the statement.
    bool in_transaction = false;
    bool may_be_committed = false;   ///< All or part of the request may have committed.
    std::string_view why_unknown{};  ///< Why resolve_commits could not determine the outcome.
};

/// The consequence of a lost connection for the client.
enum class loss : std::uint8_t {
    unnoticed,     ///< The next request gets another connection.
    session_ends,  ///< FATAL
    unknown,       ///< 08007: the transaction may have committed.
    rolled_back,   ///< 40001, unless the transaction can move: see may_move_transaction().
    failed,        ///< 08006: the statement has no answer, and has changed nothing.
};

/// Decides every loss: between requests, during a checkout, and during a request.
constexpr loss loss_of(const loss_situation& situation)
{
    if (situation.loses_setting) return loss::session_ends;
    if (situation.is_main && situation.has_unmovable_state) return loss::session_ends;
    // A standby joins the transaction again at its next read.
    if (!situation.is_awaited && !(situation.is_main && situation.in_transaction))
        return loss::unnoticed;
    if (situation.is_main && situation.is_terminated_by_admin) return loss::session_ends;
    if (situation.is_main && situation.may_be_committed) return loss::unknown;
    return situation.in_transaction ? loss::rolled_back : loss::failed;
}

inline protocol::pg_error connection_lost_error(int node)
{
    return {.sqlstate = "08006", .message = fmt::format("connection to server {} was lost", node)};
}

/// Returns the error for a transaction that was lost with its server.
inline protocol::pg_error rolled_back_error(int node)
{
    return {.sqlstate = "40001",
            .message = fmt::format("connection to server {} was lost", node),
            .detail = "The transaction was rolled back.",
            .hint = "Run the transaction again."};
}

/// Returns the error for a loss that the session survives, or that leaves a commit in doubt.
inline protocol::pg_error error_of_loss(const loss_situation& situation, int node)
{
    auto error = rolled_back_error(node);
    if (situation.may_be_committed && situation.is_main) {
        error.sqlstate = "08007";
        error.detail =
            "The statement was sent, but it is not known whether its transaction was committed.";
        if (!situation.why_unknown.empty()) error.detail.append(" ").append(situation.why_unknown);
        error.hint = {};
    } else if (loss_of(situation) == loss::failed) {
        return connection_lost_error(node);
    }
    return error;
}

/// Returns PostgreSQL's error for a statement in a failed transaction.
inline protocol::pg_error failed_transaction_error()
{
    return {.sqlstate = "25P02",
            .message =
                "current transaction is aborted, commands ignored until end of transaction block"};
}

}  // namespace pgtorii::core
