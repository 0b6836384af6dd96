#pragma once

#include "core/session/parts/client.hpp"
#include "core/session/parts/session_record.hpp"

namespace pgtorii::core {

/// Sends a FATAL error and returns true if the first of `requests` has found no server, and the
/// later ones depend on it. Without a BEGIN their writes would commit one by one, and without a SET
/// they could run as another role or in another schema. The request need not have been analyzed.
bool ends_after_refusal(client& client, const session_record& record,
                        std::span<const std::byte> requests);

}  // namespace pgtorii::core
