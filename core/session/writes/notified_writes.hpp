#pragma once

#include "core/notify/subscription.hpp"
#include "core/session/parts/client.hpp"

#include <cstdint>

namespace pgtorii::core {

/// With causal reads, makes later reads of all sessions see the transaction that has sent a
/// notification. Must be called before the client receives it. `sender` is a server's process ID.
void note_notified_write(const client& client, std::uint32_t sender);
/// Works like the overload above, but only once for a notification that has several listeners.
void note_notified_write(const client& client, const notification& shared);

}  // namespace pgtorii::core
