#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>

// Handles the replies to a request that carries a mark: the transaction ID query that
// resolve_commits adds. The server sends its results before it commits. They are held here, as they
// would be in the server's output buffer, so that the client does not take them for an
// acknowledgment.
namespace pgtorii::core {

/// Holds or forwards a reply that has been applied to the session. `message` is only the beginning
/// of a long reply. Returns true if the client receives the reply, including its remainder.
bool take_marked_reply(session_state& session, server_link& link,
                       std::span<const std::byte> message, const protocol::step& reply,
                       bool is_for_client);

/// Sends the held replies before an error, without the CommandComplete that it replaces.
void send_results_before_error(client& client, cache_state& caching, session_work& work);

}  // namespace pgtorii::core
