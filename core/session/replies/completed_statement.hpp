#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>

namespace pgtorii::core {

// Applies the effects of completed statements to the session.

/// Publishes the tables of committed writes to other sessions, for dml_adaptive_global.
void note_published(const client& client, const session_record& record);
/// Applies the effects of one completed statement.
void apply_effects(session_state& session, server_link& link, const routing::statement_facts& facts,
                   std::string_view text, std::string_view tag);

/// Records what a statement has assigned by set_config().
void apply_assignments(session_state& session, std::span<const routing::assignment> assignments);

}  // namespace pgtorii::core
