#pragma once

#include "core/session/parts/session_state.hpp"

#include <optional>
#include <string>
#include <string_view>

// Gives a server the rewritten form of statements that use process IDs.

namespace pgtorii::core {

/// Returns the text to send in place of a Query, or nullopt.
std::optional<std::string> rewrite_query(session_state& session, const server_link& link,
                                         std::string_view sql);
/// Returns the statement that replaces the client's on the server for one Bind, or nullopt.
std::optional<prepared_statement> rewrite_for_bind(session_state& session, const server_link& link,
                                                   const request_message& item);
/// Sends the privilege checks before an Execute. The portal's own success proves nothing, because
/// SQL may have replaced it by a cursor of the same name.
void send_signal_checks(session_home& home, const session_work& work, server_link& link,
                        const request_message& item);

}  // namespace pgtorii::core
