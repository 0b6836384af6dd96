#pragma once

#include "core/session/parts/stage_parts.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::core {

// Messages of our own on a link. They are built in the worker's reply buffer, which is empty before
// and after, and the link's ledger knows them as ours: their answers are swallowed.

/// The ledger tag of what the session sends for itself and keeps no row for.
inline constexpr std::uint32_t internal_tag = 0xffff'ffff;
/// That of what is brought just before a message that needs it: an error of it is the client's.
inline constexpr std::uint32_t replay_tag = 0xffff'fffe;

/// Sends what was built in the reply buffer.
void send_built(session_home& home, server_link& link);
/// Ends the unnamed statement there, as any Query does; the session may still mean its own.
void send_internal_query(session_home& home, server_link& link, std::string_view sql);
/// Ends messages of ours on an idle link.
void send_internal_sync(session_home& home, server_link& link);
/// Adds a statement of ours to the reply buffer, as part of an extended unit.
void run_within(session_home& home, server_link& link, std::string_view sql, std::uint32_t tag);
/// As run_within(), but the statement is only parsed.
void parse_within(session_home& home, server_link& link, std::string_view sql);
/// Closes a prepared statement, as part of an extended unit.
void close_on_link(session_home& home, server_link& link, const std::string& name);
/// Has a server send the replies that it keeps until a Sync or a Flush.
void ask_for_replies(session_home& home, unit_at_work& work, server_link& link);
/// The transaction has ended on the primary; a reader's part ends without anybody waiting for it.
/// It is rolled back in any case: what was set in it and has been committed is brought there again.
void leave_shared_transaction(session_home& home, server_link& link);

}  // namespace pgtorii::core
