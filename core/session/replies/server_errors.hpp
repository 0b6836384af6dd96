#pragma once

#include "core/session/parts/stage_parts.hpp"
#include "protocol/reply_ledger.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// A server has sent an error: what it means for the session. Whether the client hears it as it is;
/// else unit_at_work::told_instead is what it hears, if anything.
bool on_error(reply_parts session, server_link& link, std::span<const std::byte> body,
              const protocol::step& what);

}  // namespace pgtorii::core
