#pragma once

#include "core/session/parts/session_state.hpp"
#include "protocol/server_messages.hpp"

#include <optional>
#include <string_view>

// Replaces errors that a single server would not have raised by SQLSTATE 40001.

namespace pgtorii::core {

/// Reports a server's error as 40001, because a retry of the transaction will avoid it.
void report_as_retryable(client& client, session_work& work, const protocol::error_fields& fields,
                         std::string_view detail, std::string_view hint);

/// Called after a recovery conflict. If the request fetched from a portal, the retry will open that
/// portal on the primary.
void remember_interrupted_fetch(const client& client, const session_record& record,
                                const session_work& work);

/// Handles an error of a standby in a request that cannot be retried on the primary. `statement` is
/// the prepared statement that has failed, or null if that is not known.
void report_standby_error(client& client, const session_record& record, session_work& work,
                          const protocol::error_fields& fields, const prepared_ptr& statement);

/// Handles error 34000 of the primary: the portal may be lost, or on a standby.
void report_missing_portal(client& client, const session_record& record, session_work& work,
                           const server_link& primary, const protocol::error_fields& fields);

/// Returns the last name or value in a server's message, if its language uses plain double quotes.
std::optional<std::string_view> last_quoted(std::string_view message);

}  // namespace pgtorii::core
