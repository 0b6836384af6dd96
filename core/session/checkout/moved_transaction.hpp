#pragma once

#include "core/session/parts/stage_parts.hpp"

// Continues a displaced transaction; see failure/displaced_transaction.hpp.
namespace pgtorii::core {

/// Begins the transaction again on the primary, for the analyzed request. Returns false if the
/// client is gone or has received an error, which fails the transaction.
runtime::task<bool> move_transaction(connection_parts session);

/// The same before a request is routed. For a ROLLBACK, gives the transaction up instead. Returns
/// false if the request has been answered.
runtime::task<bool> move_before_request(connection_parts session, unit& what);

}  // namespace pgtorii::core
