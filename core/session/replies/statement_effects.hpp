#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// What statements that servers have completed have changed for the session.

/// Tables that are written and committed, for readers of other sessions (dml_adaptive_global).
void note_published(const client& client, const session_record& record);
/// A statement has been completed.
void apply_effects(reply_parts session, server_link& link, const routing::statement_facts& facts,
                   std::string_view text, std::string_view tag);

}  // namespace pgtorii::core
