#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>

// Decides what the refusal of a request outside a transaction block means for the session. Clients
// go on after an error, or have sent their next requests already. So the decision depends on the
// refused request alone:
//
//     it leaves a transaction block open   the block has begun, and has failed
//     it only reads or changes rows        ERROR
//     anything else                        FATAL, because later statements may depend on it

namespace pgtorii::core {

/// Sends the client the answer to a request that has been refused outside a transaction block,
/// without ReadyForQuery. `messages` begins with the request. Returns false if the session ends.
bool answer_refusal(session_state& session, const request_framing& framing,
                    std::span<const std::byte> messages);

/// Ends the session if the refused extended request has reached a Query, or only Close messages
/// precede one. Discarding the request up to its Sync would leave the client waiting for that
/// Query's ReadyForQuery.
void end_for_refused_query(session_state& session, const request_framing& framing);

/// Returns true if a statement's text shows that it changes the session beyond its transaction.
bool changes_session(const routing::statement_facts& statement);

}  // namespace pgtorii::core
