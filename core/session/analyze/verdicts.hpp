#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"
#include "routing/catalog_stamp.hpp"
#include "routing/verdict.hpp"

namespace pgtorii::core {

// The verdict of a statement in a session, and the catalog's facts that it needs.

/// The primary may have settings that no record holds: a standby would be read without them.
inline bool is_primary_in_doubt(const lease& lease, const doubts& doubts)
{
    if (!doubts.of_links) return false;
    const auto* const primary = lease.main_link();
    return primary && primary->doubt != routing::doubt::none;
}

/// What the catalog says of the names in a text, as the session's record makes them resolve. Null:
/// not known. Valid until the catalog is asked anything else.
const routing::catalog_facts* facts_of(analysis_parts session,
                                       const routing::query_facts_ptr& text);
/// The same, and what is not known is asked for the next statement.
const routing::catalog_facts* find_or_request_facts(analysis_parts session,
                                                    const routing::query_facts_ptr& text);
/// See catalog_service::ask_sometimes() and is_confirmed().
void ask_sometimes(analysis_parts session, const routing::query_facts_ptr& text);
bool is_catalog_confirmed(analysis_parts session);
/// The primary has told what names resolve to there.
void note_namespace(analysis_parts session, const routing::aftermath& said);
/// Whether anything depends on the verdicts of this session: its own links or reads, the query
/// cache, or other sessions of its database. If not, no server is asked for them.
bool needs_verdicts(const client& client, const lease& lease);
/// Whether waiting for the catalog could narrow the verdict of a text.
bool lacks_facts(analysis_parts session, const routing::query_facts_ptr& text);
/// Until there is news about the names in a text. False: there will be none by `until`.
runtime::task<bool> wait_for_facts(cache_parts session, routing::query_facts_ptr text,
                                   clock::time_point until);

/// Of a text that is sent now, with what it executes. Has the catalog asked, and code studied, for
/// the next time.
routing::verdict verdict_now(analysis_parts session, const routing::query_facts_ptr& text,
                             bool is_on_primary = true);

}  // namespace pgtorii::core
