#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Protects the values of currval() and lastval(), which cannot be replayed. A shared connection
// keeps them for the session that last advanced a sequence there.

/// Returns true if other sessions' sequence values must be discarded before this text runs. The
/// text might read them, or mix its own with them.
bool must_discard_sequences(pin_parts session, server_link& link,
                            const routing::query_facts_ptr& sent);
/// Discards them before an extended request. Inside it, a statement that must run alone would then
/// fail (25001). A request whose end has not arrived may still execute what it prepares.
void discard_sequences_before(pin_parts session, server_link& link);
/// Discards them in the middle of a request.
void discard_sequences_within(session_home& home, server_link& link);

}  // namespace pgtorii::core
