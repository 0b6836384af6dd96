#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// What statements that servers have completed have changed for the session.

/// Tables that are written and committed, for readers of other sessions (dml_adaptive_global).
void note_published(session_state& session);
/// A statement has been completed.
void apply_effects(session_state& session, server_link& link, const routing::statement_facts& facts,
                   std::string_view text, std::string_view tag);

}  // namespace pgtorii::core
