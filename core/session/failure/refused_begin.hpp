#pragma once

#include "core/session/parts/client.hpp"
#include "core/session/parts/session_record.hpp"

namespace pgtorii::core {

/// Returns true if the first request in the client's input may leave a transaction block open,
/// and another request has arrived behind it. The request need not have been analyzed.
bool begins_pipelined_block(const client& client, const session_record& record);

}  // namespace pgtorii::core
