#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/state/loss.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// The server serves the unit: what it has answered goes out, and there is no way back.
inline void release_held(session_state& session)
{
    session.work->repair.release(
        [&session](std::span<const std::byte> held) { session.client.send(held); });
}

/// Replies for the client: sent, or held until it is certain that the server serves this unit.
inline void pass(session_state& session, std::span<const std::byte> bytes)
{
    auto& repair = session.work->repair;
    if (session.recorded) session.recorded->add(bytes);
    if (!repair.takes(bytes)) return session.client.send(bytes);
    // A server that talks before it works (notices): it serves the unit.
    const auto limit = static_cast<std::size_t>(session.client.settings->repair_bytes_max);
    if (repair.may_run_again() && repair.held_bytes() > limit) release_held(session);
}

/// Replaces the current reply by the error that the transaction was lost with this node.
inline void report_rollback(session_state& session, int node)
{
    const auto error = rolled_back_error(node);
    session.work->tell_instead(error);
    session.client.note_error(error.sqlstate);
}

}  // namespace pgtorii::core
