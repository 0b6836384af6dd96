#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "routing/catalog/effect_check.hpp"
#include "routing/effects/statement_effects.hpp"

namespace pgtorii::core {

// Determines the possible effects of a statement in a session, and looks up the
// catalog facts needed for that.

/// Returns true if the primary may have unrecorded settings, which a read on a standby would miss.
inline bool has_unknown_primary_state(const checkout& checkout, const pending_effects& effects)
{
    if (!effects.may_have_unknown_state()) return false;
    const auto* const primary = checkout.main_connection();
    return primary && primary->residue.has(residue::unknown_state);
}

/// Returns the cached catalog facts of a query's tables and functions, resolved under the session's
/// recorded settings, or null if they are unknown. The pointer is valid until the next call to the
/// catalog.
const routing::catalog_facts* facts_of(session_state& session,
                                       const routing::query_facts_ptr& text);
/// Returns the catalog facts of a text, or null if they are unknown or the session's own changes
/// may have outdated them.
const routing::catalog_facts* applicable_facts_of(session_state& session,
                                                  const routing::query_facts_ptr& text);
/// Returns the catalog facts of a text. If they are unknown, starts a lookup for later statements
/// and returns null.
const routing::catalog_facts* find_or_request_facts(session_state& session,
                                                    const routing::query_facts_ptr& text);
/// Returns true if the cached catalog facts have been verified recently enough to be used.
bool is_catalog_confirmed(session_state& session);
/// Requests a catalog check. Returns true if event_catalog will follow.
bool request_catalog_check(session_state& session);
/// Records the primary's search_path and related settings from `check`, for later catalog lookups.
void note_namespace(session_state& session, const routing::effect_check& check);
/// Returns true if pooling, load balancing, the query cache or other sessions of the database need
/// to know the effects of this session's statements. Otherwise no server is queried for them.
bool needs_effect_analysis(const client& client, const checkout& checkout);
/// Returns true if a catalog lookup could narrow down the possible effects of a query.
bool lacks_facts(session_state& session, const routing::query_facts_ptr& text);
/// Waits for a catalog lookup of the query's tables and functions. Returns false if no result
/// arrives by `until`.
runtime::task<bool> wait_for_facts(session_state& session, routing::query_facts_ptr text,
                                   clock::time_point until);

/// Returns the possible effects of a query that is being sent, including the prepared statements
/// that it executes. Requests missing catalog facts for the next time.
routing::statement_effects possible_effects(session_state& session,
                                            const routing::query_facts_ptr& text,
                                            bool is_on_primary = true);

}  // namespace pgtorii::core
