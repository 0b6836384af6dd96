#pragma once

#include "core/session/parts/stage_parts.hpp"

namespace pgtorii::core {

// Statements that look like reads, and of which a standby has found that they write.

bool is_remembered_write(const client& client, const session_record& record, std::string_view sql);
/// The next time it goes to the primary at once.
void remember_write(const client& client, const session_record& record, std::string_view sql);

}  // namespace pgtorii::core
