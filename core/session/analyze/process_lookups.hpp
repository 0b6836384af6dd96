#pragma once

#include "core/session/parts/session_state.hpp"

#include <span>
#include <string>
#include <string_view>

// Finds the sessions that a statement names by process ID. While another worker has yet to answer,
// the request waits as it does for the catalog, and is then analyzed again.

namespace pgtorii::core {

/// Returns the text of one statement of a Query, or the query that a sole EXECUTE runs. The result
/// is empty if it uses no process ID.
std::string text_with_process_ids(const session_record& record, const routing::query_facts& facts,
                                  const routing::statement_facts& statement, std::string_view sql);
/// Adds the named sessions that are known to `arguments`, and asks the workers for the others.
void look_up_sessions(const client& client, session_work& work,
                      const routing::process_id_uses& uses, process_arguments& arguments);
void look_up_for_query(const client& client, const session_record& record, session_work& work,
                       std::string_view sql);
void look_up_for_bind(const client& client, session_work& work, request_message& item,
                      std::span<const std::byte> body);
bool awaits_session_lookup(const session_work& work);

}  // namespace pgtorii::core
