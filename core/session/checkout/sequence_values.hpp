#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// What currval() and lastval() tell is state of a server's session that can't be brought to
// another: where links are shared, it is kept on the link for the session that has taken numbers
// there last.

/// Before this text runs on the link, what others have left of sequences there has to go: it might
/// be told, or what the text leaves be mixed with it.
bool must_discard_sequences(pin_parts session, server_link& link,
                            const routing::query_facts_ptr& sent);
/// They go in front of a unit of the extended protocol: inside it a statement that must stand alone
/// would be refused (25001). A unit whose end has not come may run later what it prepares here.
void discard_sequences_before(pin_parts session, server_link& link);
/// They go in the middle of a unit.
void discard_sequences_within(session_home& home, server_link& link);

}  // namespace pgtorii::core
