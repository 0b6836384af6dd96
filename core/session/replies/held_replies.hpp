#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "core/state/loss.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// The server serves the unit: what it has answered goes out, and there is no way back.
inline void release_held(client& client, unit_at_work& work)
{
    work.repair.release([&](std::span<const std::byte> held) { client.send(held); });
}

/// Replies for the client: sent, or held until it is certain that the server serves this unit.
inline void pass(client& client, cache_state& caching, unit_at_work& work,
                 std::span<const std::byte> bytes)
{
    auto& repair = work.repair;
    if (caching.recorded) caching.recorded->add(bytes);
    if (!repair.takes(bytes)) return client.send(bytes);
    // A server that talks before it works (notices): it serves the unit.
    const auto limit = static_cast<std::size_t>(client.settings->repair_bytes_max);
    if (repair.may_run_again() && repair.held_bytes() > limit) release_held(client, work);
}

/// Replaces the current reply by the error that the transaction was lost with this node.
inline void report_rollback(client& client, unit_at_work& work, int node)
{
    const auto error = rolled_back_error(node);
    work.tell_instead(error);
    client.note_error(error.sqlstate);
}

}  // namespace pgtorii::core
