#pragma once

#include "core/session/parts/stage_access.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::core {

// Sends pgtorii's own messages to servers. They are built in the worker's scratch buffer,
// `home.replies`, which is empty before and after. The connection's ledger (its queue of expected
// replies) marks them as internal, so that their replies are not forwarded.

/// Tags internal messages whose replies need no special handling.
inline constexpr std::uint32_t internal_tag = 0xffff'ffff;
/// Tags state that is replayed just before a message needs it. The client receives its errors.
inline constexpr std::uint32_t replay_tag = 0xffff'fffe;
/// Marks a deferred BEGIN or an inline reset. If that fails, the connection counts as lost.
inline constexpr std::uint32_t begin_tag = 0xffff'fffd;
/// Tags the transaction ID query that resolve_commits sends before a commit. The client receives
/// its errors.
inline constexpr std::uint32_t mark_tag = 0xffff'fffc;
/// Tags the extended-protocol messages into which a client's Query was converted.
inline constexpr std::uint32_t converted_tag = 0xffff'fffb;
/// Tags the query that reads the counters of catalog writes before a client's request, for
/// comparison with their values after it.
inline constexpr std::uint32_t baseline_tag = 0xffff'fffa;
/// Tags the statement that fails in place of the COMMIT of a lost transaction. The client receives
/// the reason for the loss instead of its error.
inline constexpr std::uint32_t lost_commit_tag = 0xffff'fff9;

/// Sends the messages built in `home.replies` to the server, and clears that buffer.
void send_buffered(session_home& home, server_link& link);
/// Sends a Query. That drops the unnamed statement on the server, but not in the session.
void send_internal_query(session_home& home, server_link& link, std::string_view sql);
/// Ends internal messages on an idle connection.
void send_internal_sync(session_home& home, server_link& link);
/// Builds the messages that run an internal statement in `home.replies`, as part of an extended
/// request.
void append_internal_statement(session_home& home, server_link& link, std::string_view sql,
                               std::uint32_t tag);
/// Builds the messages that run an internal catalog query, which stays prepared under `name`.
void append_prepared_query(session_home& home, server_link& link, const std::string& name,
                           std::string_view sql, std::uint32_t tag);
/// Builds the messages that parse an internal statement without running it.
void append_internal_parse(session_home& home, server_link& link, std::string_view sql);
/// Opens the unnamed portal and runs it to its end, as part of an extended request. `arguments` are
/// the parameters and formats of a Bind.
void replay_portal(session_home& home, server_link& link, const prepared_statement& statement,
                   std::string_view arguments);
/// Rolls a failed transaction back and provokes an error, so that the server skips a COMMIT and the
/// rest of its extended request.
void fail_lost_commit(session_home& home, server_link& link);
/// Closes a prepared statement, as part of an extended request.
void close_server_statement(session_home& home, server_link& link, const std::string& name);
/// Sends a Flush, so that the server sends the replies that it has buffered.
void send_flush(session_home& home, unit_at_work& work, server_link& link);
/// Rolls back a standby's part of a transaction that has ended on the primary, without waiting.
/// Settings that the transaction has committed are replayed there later.
void roll_back_on_standby(session_home& home, server_link& link);

}  // namespace pgtorii::core
