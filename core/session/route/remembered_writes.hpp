#pragma once

#include "core/session/parts/session_state.hpp"

namespace pgtorii::core {

// Statements that look like reads, and of which a standby has found that they write.

bool is_remembered_write(const session_state& session, std::string_view sql);
/// The next time it goes to the primary at once.
void remember_write(session_state& session, std::string_view sql);

}  // namespace pgtorii::core
