#pragma once

#include "protocol/pg_error.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// A connection to a server is lost while a statement of its session is under way there.
struct loss_situation {
    bool is_main = false;         ///< The transactions of the session are there; else it only read.
    bool is_bound = false;        ///< What the session has there can't be made again elsewhere.
    bool is_by_hand = false;      ///< Somebody has ended this connection, and the server goes on.
    bool in_transaction = false;  ///< Before the statement, or behind it.
    bool may_be_committed = false;   ///< What was sent, or a part of it.
    std::string_view why_unknown{};  ///< Why resolve_commits could not find out.
};

/// What that means for the client.
enum class loss : std::uint8_t {
    session_ends,  ///< FATAL
    unknown,       ///< 08007: it may have been committed.
    rolled_back,   ///< 40001: nothing of the transaction is left. The client has to end it.
    failed,        ///< 08006: the statement has no answer, and has changed nothing.
};

constexpr loss loss_of(const loss_situation& now)
{
    if (!now.is_main) return now.in_transaction ? loss::rolled_back : loss::failed;
    if (now.is_bound || now.is_by_hand) return loss::session_ends;
    if (now.may_be_committed) return loss::unknown;
    return now.in_transaction ? loss::rolled_back : loss::failed;
}

/// What a client hears whose transaction went with its server.
inline protocol::pg_error rolled_back_error(int node)
{
    return {.sqlstate = "40001",
            .message = fmt::format("connection to server {} was lost", node),
            .detail = "The transaction was rolled back.",
            .hint = "Run the transaction again."};
}

/// What the client is told of a loss that its session outlives, or that leaves it in doubt.
inline protocol::pg_error error_of_loss(const loss_situation& now, int node)
{
    auto told = rolled_back_error(node);
    if (now.may_be_committed && now.is_main) {
        told.sqlstate = "08007";
        told.detail =
            "The statement was sent, but it is not known whether its transaction was committed.";
        if (!now.why_unknown.empty()) told.detail.append(" ").append(now.why_unknown);
        told.hint = {};
    } else if (loss_of(now) == loss::failed) {
        told.sqlstate = "08006";
        told.detail = told.hint = {};
    }
    return told;
}

/// Returns PostgreSQL's error for a statement in a failed transaction.
inline protocol::pg_error failed_transaction_error()
{
    return {.sqlstate = "25P02",
            .message =
                "current transaction is aborted, commands ignored until end of transaction block"};
}

}  // namespace pgtorii::core
