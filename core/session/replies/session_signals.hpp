#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/server_messages.hpp"

// Cancels or terminates other sessions when a server's replies show that this is permitted.

namespace pgtorii::core {

/// Sends the signals of a statement of the Query, which has completed with `tag`.
void signal_for_query(const client& client, session_work& work, std::size_t index,
                      std::string_view tag);
/// Sends the signals of a portal. The tag is empty if it is suspended.
void signal_for_portal(const client& client, session_work& work, const prepared_ptr& statement,
                       std::string_view tag);
/// Sends the signal that a warning announces. Returns false for any other notice.
bool signal_for_warning(const client& client, session_work& work,
                        const protocol::error_fields& notice, const protocol::step& reply);

}  // namespace pgtorii::core
