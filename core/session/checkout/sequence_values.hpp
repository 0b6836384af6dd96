#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Discards other sessions' values of currval() and lastval(); see sequence_values.

/// Returns true if other sessions' sequence values must be discarded before this query runs. The
/// query might read them, or mix its own with them.
bool must_discard_sequences(session_state& session, server_link& link,
                            const routing::query_facts_ptr& sent);
/// Sends DISCARD SEQUENCES before an extended request if necessary. Inside the request, it would
/// make a statement that must run alone fail (25001). A request whose end has not arrived may still
/// execute what it prepares.
void discard_sequences_before_request(session_state& session, server_link& link);
/// Sends DISCARD SEQUENCES in the middle of a request.
void discard_sequences_in_request(session_home& home, server_link& link);

}  // namespace pgtorii::core
