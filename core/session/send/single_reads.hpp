#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "core/session/route/router.hpp"

#include <optional>

namespace pgtorii::core {

// What drivers send most: one plain read as a whole unit, outside of a transaction, with the
// unnamed portal: [Parse] Bind [Describe] Execute Sync. Nothing of it outlives the unit but its
// statement, and all of it goes to one server: so it is looked at once, and not message by message.

/// Sends it. False: nothing was sent, since there is more to do than that (the link lacks the
/// statement, or somebody wants a log of it).
[[nodiscard]] bool send_single_read(send_parts session, server_link& link,
                                    std::span<const std::byte> bytes);

}  // namespace pgtorii::core
