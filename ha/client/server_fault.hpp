#pragma once

#include "protocol/server_messages.hpp"

namespace pgtorii::ha {

/// Whether an error shows that the server is broken: it cannot use its files, or they are corrupt.
/// Errors with the same SQLSTATEs that a failover would not cure are left out: those of a library,
/// a login trigger, an authentication service, or a proxy in front of the server.
bool is_server_fault(const protocol::error_fields& error);

}  // namespace pgtorii::ha
