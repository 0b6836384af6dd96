#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/lasting_state.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/parts/session_state.hpp"

#include <array>
#include <cstdint>
#include <string>

// Decides what a server connection lacks for the current request, and provides it. All answers come
// from one list of steps.

namespace pgtorii::core {

/// Returns the connection to `node` if the request can be sent at once, as almost every one can, or
/// null. `resets_inline` is the result of may_reset_inline().
server_connection* ready_connection(session_state& session, int node, bool resets_inline = false);

/// Returns true if a standby's part of the transaction is to begin in one round trip with the
/// request.
bool joins_with_request(const session_state& session, const server_connection& server);

/// Returns true if the analyzed request may follow others on `server` without awaiting their
/// replies.
bool is_ready_for_pipelining(session_state& session, server_connection& server);

/// Runs the steps that must precede BEGIN on an idle connection. Returns false if one fails.
runtime::task<bool> replay_session_state(session_state& session, server_connection& server);

/// `not_shareable`: the server works, but it cannot join the session's transaction.
enum class connection_readiness : std::uint8_t { ready, not_shareable, lost };

/// Waits for outstanding replies on `server`, and then runs the steps that are due.
runtime::task<connection_readiness> replay_state(session_state& session, server_connection& server);

/// A query that completes the session's record of its state. It runs before the next request once
/// no transaction is open, which an error would abort.
struct follow_up {
    bool (*is_due)(const session_state&);
    runtime::task<bool> (*run)(session_state&);
    /// Any request may depend on it, so none is sent ahead meanwhile.
    bool stops_pipeline;
};

inline constexpr std::array follow_ups{
    follow_up{[](const session_state& session) { return session.effects.has_unconfirmed_names(); },
              confirm_names, true},
    follow_up{
        [](const session_state& session) { return session.record.prepared.has_undescribed(); },
        describe_sql_statements, false},
    follow_up{[](const session_state& session) { return session.effects.has_unchecked_code(); },
              check_after_discard, true},
};

// Replays a session's settings on a server connection.

/// Replays the session's settings. Must complete before any message of the client is sent.
runtime::task<bool> replay_settings(session_state& session, server_connection& server);
/// Replays replayed_state::missing_definitions() on a connection that is outside a transaction.
/// Errors are ignored: a server that rejects a name (an extension has reserved the prefix) would
/// reject it again.
runtime::task<> replay_definitions(session_state& session, server_connection& server);

// A connection on which another client has run user code is reset before its next use. For a
// session without settings, the reset goes with the request, which saves a round trip.

/// Returns true if the connection lacks nothing of the session's settings but a reset, and that may
/// be sent with this request.
bool may_reset_inline(session_state& session, const request_framing& framing,
                      const server_connection& server);

/// Queues the reset. It has no Sync, so after an error the server skips the request, and the
/// connection counts as lost. Nothing but the request may follow until the replies have come.
void queue_reset(session_state& session, server_connection& server);

}  // namespace pgtorii::core
