#pragma once

#include "core/session/parts/session_state.hpp"

// PostgreSQL refuses to change a transaction's characteristics after its first query (25001). If
// that query has run elsewhere, the primary must take a snapshot first. Otherwise a transaction
// could become SERIALIZABLE after a read that the primary has never seen.

namespace pgtorii::core {

/// Returns true for SET TRANSACTION and its other forms within a transaction block.
bool changes_characteristics(const routing::statement_facts& statement);
/// Returns true if the primary needs a snapshot before it runs this text.
bool needs_earlier_snapshot(const session_record& record, const transaction& transaction,
                            const routing::query_facts& text);
/// Sends messages that take the snapshot in the middle of an extended request.
void take_snapshot_in_request(session_home& home, server_link& primary);

}  // namespace pgtorii::core
