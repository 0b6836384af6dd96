#pragma once

#include "core/session/parts/session_state.hpp"
#include "core/session/replies/loss.hpp"
#include "protocol/byte_reader.hpp"

#include <cstddef>
#include <span>

// Holds replies back from the client while a request may still be retried.

namespace pgtorii::core {

/// Sends the held replies. The request can then no longer be retried.
inline void release_held_replies(client& client, session_work& work)
{
    work.retry_buffer.release([&](std::span<const std::byte> held) { client.send(held); });
}

/// Sends replies to the client, or holds them while a retry is possible.
inline void pass(client& client, cache_state& caching, session_work& work,
                 std::span<const std::byte> bytes)
{
    auto& retry_buffer = work.retry_buffer;
    if (work.progress.commit_wait.is_holding()) [[unlikely]] {
        if (!client.is_over()) work.unconfirmed_replies += protocol::as_text(bytes);
        return;
    }
    if (caching.recorded) caching.recorded->add(bytes);
    if (!retry_buffer.try_hold(bytes)) return client.send(bytes);
    // The request cannot be retried if the server sends this many bytes of notices before its
    // result.
    const auto limit = static_cast<std::size_t>(client.settings->repair_bytes_max);
    if (retry_buffer.can_retry() && retry_buffer.held_bytes() > limit)
        release_held_replies(client, work);
}

/// Returns the error for a transaction that was lost with this node, or whose BEGIN was refused.
inline protocol::pg_error take_loss_error(client& client, int node)
{
    return client.has_refusal() ? client.take_refusal() : rolled_back_error(node);
}

/// Replaces the current reply by the error that the transaction was lost with this node.
inline void report_rollback(client& client, session_work& work, int node)
{
    const auto error = take_loss_error(client, node);
    work.tell_instead(error);
    client.note_error(error.sqlstate);
}

}  // namespace pgtorii::core
