#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Logs the messages that a session receives from servers, and the statements that it sends.

/// Logs a server's messages for log_backend_messages, except replies to internal queries.
void log_replies(client& client, const session_work& work, server_link& link,
                 std::span<const std::byte> bytes);
/// Reports a statement for log_per_node_statement and notice_per_node_statement.
void write_node_statement(client& client, const session_work& work, const server_link& link,
                          std::string_view prefix, std::string_view text);
inline void log_node_statement(client& client, const session_work& work, const server_link& link,
                               std::string_view prefix, std::string_view text)
{
    const auto& settings = *client.settings;
    if (settings.log_per_node_statement || settings.notice_per_node_statement)
        write_node_statement(client, work, link, prefix, text);
}

}  // namespace pgtorii::core
