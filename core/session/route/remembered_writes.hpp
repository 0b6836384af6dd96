#pragma once

#include "core/session/parts/stage_access.hpp"

namespace pgtorii::core {

// Remembers statements that look like reads but that a standby has rejected as writes.

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql);
/// Makes the statement go straight to the primary next time.
void remember_write(const client& client, const session_record& record, std::string_view sql);
/// Calls remember_write() for each statement that is not null.
void remember_writes(const client& client, const session_record& record,
                     const std::vector<prepared_ptr>& statements);

}  // namespace pgtorii::core
