#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "core/process/operations.hpp"

#include <string>

namespace pgtorii::admin {

/// Like execute_pcp_command(), but for pcp_rejoin_user: accepts only the requests of `pgtorii
/// rejoin`, and shows only the parameters that this subcommand reads.
runtime::awaitable<ha::outcome> serve_rejoin_user(core::operations& proxy,
                                                  const pcp_request& command, std::string& out);

}  // namespace pgtorii::admin
