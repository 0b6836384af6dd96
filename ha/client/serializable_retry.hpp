#pragma once

#include "protocol/writer.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::ha {

/// Repeats a question that a standby has refused because its default isolation level is
/// SERIALIZABLE. No I/O.
///
/// The level is not set in the startup message, because a pooler in front of the server would
/// reject that, and a probe could no longer read the server's default.
class serializable_retry {
public:
    serializable_retry() = default;
    serializable_retry(const serializable_retry&) = delete;
    serializable_retry& operator=(const serializable_retry&) = delete;
    ~serializable_retry() { question_.wipe(); }

    /// Remembers the messages of a question that has been sent.
    void on_question(std::span<const std::byte> messages);
    /// Returns true if the reply belongs to the refused attempt, and must be ignored. After the
    /// last such reply, appends the question to `out` again.
    bool takes(char type, std::span<const std::byte> body, protocol::message_buffer& out);

private:
    protocol::message_buffer question_;  // empty once it cannot be repeated
    std::size_t owed_count_ = 0;         // ReadyForQuery messages to ignore
    bool has_lowered_level_ = false;
};

}  // namespace pgtorii::ha
