#pragma once

#include "core/base/always_assert.hpp"
#include "core/base/clock.hpp"
#include "core/session/request/session_work.hpp"
#include "core/statistics/session_stats.hpp"

#include <cstdint>
#include <optional>
#include <string_view>

namespace pgtorii::core {

/// How a request ended. Each stage that can end a request returns one of these.
enum class request_outcome : std::uint8_t {
    pending,           ///< The request goes on to the next stage.
    answered,          ///< A server has answered it, possibly with an error.
    answered_locally,  ///< It was a command of pgtorii, or needed no server.
    cache_hit,
    refused,          ///< It was not sent: canceled, or no server connection was available.
    connection_lost,  ///< Its server connection was lost, and the client has received an error.
    session_ended,    ///< The client is gone or has received a FATAL error.
};

constexpr std::string_view name_of(request_outcome outcome)
{
    switch (outcome) {
    case request_outcome::pending: return "pending";
    case request_outcome::answered: return "answered";
    case request_outcome::answered_locally: return "answered locally";
    case request_outcome::cache_hit: return "cache hit";
    case request_outcome::refused: return "refused";
    case request_outcome::connection_lost: return "connection lost";
    case request_outcome::session_ended: return "session ended";
    }
    return {};
}

/// Holds the outcome of a request, for the statistics and the log. The analysis of its SQL is in
/// client_request::facts, and the SQLSTATE is client::last_sqlstate().
struct request_result {
    request_outcome outcome = request_outcome::pending;
    request_route route;
    bool was_in_transaction = false;  ///< At the time the request was sent.
    std::optional<request_timer>
        stopwatch;  ///< Measures the time since the request was sent to a server.

    bool is_pending() const { return outcome == request_outcome::pending; }
    /// Sets the outcome that a stage has returned. A request ends only once.
    void take(request_outcome stage_outcome)
    {
        always_assert(is_pending());
        outcome = stage_outcome;
    }
};

}  // namespace pgtorii::core
