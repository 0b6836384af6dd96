#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Remembers statements that look like reads but that a standby has rejected as writes.

/// Hashes a statement's text without literals and comments, together with the database, the user
/// and the settings that affect name resolution.
std::uint64_t statement_fingerprint(const client& client, const session_record& record,
                                    std::string_view sql);

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql);
/// Makes the statement go straight to the primary next time.
void remember_write(const client& client, const session_record& record, std::string_view sql);
/// Calls remember_write() for each statement that is not null.
void remember_writes(const client& client, const session_record& record,
                     const std::vector<prepared_ptr>& statements);

}  // namespace pgtorii::core
