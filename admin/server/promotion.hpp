#pragma once

#include "core/process/operations.hpp"

namespace pgtorii::admin {

/// Makes a node the primary. Rejects an invalid request with the messages of Pgpool-II.
runtime::awaitable<core::promotion_result> promote_node(core::operations& proxy,
                                                        core::promotion_request request);

}  // namespace pgtorii::admin
