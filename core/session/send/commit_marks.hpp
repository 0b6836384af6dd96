#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>
#include <string_view>

// Adds the mark of resolve_commits, a query for the transaction ID, to a client's messages; see
// core/commit/commit_tracker.hpp. Only for transactions in which the tracker is enabled.
namespace pgtorii::core {

/// Passes the statements that are about to run to the commit tracker.
void track_statements(session_state& session, const routing::query_facts& text);

/// Sends the transaction ID query if it must precede this extended message.
void mark_before_message(session_state& session, server_link& link, const request_message& item);

/// If a Query needs a mark (the transaction ID query), sends both and returns true. The text goes
/// by the extended protocol, because a Query commits before its result is sent, and has no place
/// for a mark.
bool send_marked_query(session_state& session, server_link& link, std::span<const std::byte> query);

}  // namespace pgtorii::core
