#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Custom settings ("app.user") whose names a server goes on knowing: a session sees none that it
// has not told itself, and all that it has.

/// The unit at hand can't show which names a server knows.
bool is_blind_to_names(const transaction& transaction, const unit_at_work& work);
/// The unit at hand could show names that others have told to this server.
bool shows_foreign_names(inspect_parts session, const server_link& link);
/// The primary's link may hold state that the session's record does not.
bool may_have_state(const session_record& record, const lease& lease, const pinning& pinning,
                    const server_link& link);
/// Since BEGIN nothing has run on the primary's link but what the record of settings holds, and it
/// has left no portal that goes on: anything else would have been checked for names before.
bool is_bare_transaction(inspect_parts session, const server_link& link);
/// Nothing has to be done about names before the unit at hand goes there.
bool suits_names(inspect_parts session, const server_link& link);
/// A server that is in no transaction hears of the session's names. One that refuses (an extension
/// has taken the prefix since) would refuse again.
runtime::task<> replay_names(replay_parts session, server_link& link);
/// What the functions of this database name. Null: it couldn't be asked. Valid until the next wait.
runtime::task<const custom_settings::known*> ask_custom_settings(query_parts session,
                                                                 server_link& link);
/// Code of users may have told a server names that no text of the client shows.
runtime::task<> learn_names(replay_parts session, server_link& link);

}  // namespace pgtorii::core
