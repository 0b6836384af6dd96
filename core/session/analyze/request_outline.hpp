#pragma once

#include "core/session/parts/session_state.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// Lists the statements of a request from its messages, as far as they have arrived. Unlike the
/// analysis, it changes nothing in the session, and looks beyond the first segment.
class request_outline {
public:
    /// A Parse, a Bind, an Execute, a Query or a FunctionCall.
    struct entry {
        routing::query_facts_ptr facts;  ///< Null if unknown, or too long to be analyzed at once.
        std::string_view long_text{};    ///< The text, if it is too long.
        bool is_executed = true;         ///< False for a Parse or a Bind.
    };

    /// `messages` must stay valid, and may go on after the request.
    request_outline(const client& owner, const session_record& record,
                    std::span<const std::byte> messages)
        : client_(owner),
          record_(record),
          messages_(messages)
    {
    }

    /// Returns nullopt at the end of the request, or of its complete messages.
    std::optional<entry> next();
    /// Like next(), but skips Parse and Bind.
    std::optional<entry> next_executed();
    /// Returns the length of the messages read so far.
    std::size_t offset() const { return offset_; }
    /// Returns true if the request's last message has been read.
    bool has_ended() const { return has_ended_; }

private:
    entry analyze(std::string_view sql) const;
    entry statement_named(std::string_view name) const;

    const client& client_;
    const session_record& record_;
    std::span<const std::byte> messages_;
    std::size_t offset_ = 0;
    bool has_ended_ = false;
    std::unordered_map<std::string_view, entry> statements_;
    std::unordered_map<std::string_view, entry> portals_;
};

/// Returns what follows the leading Close messages.
std::span<const std::byte> skip_closes(std::span<const std::byte> messages);

/// Returns true if the request consists of Close messages, and a Query follows without a Sync.
/// pgjdbc closes its portals that way.
bool is_close_before_query(std::span<const std::byte> messages, const request_framing& framing);

}  // namespace pgtorii::core
