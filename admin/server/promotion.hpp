#pragma once

#include "core/operations.hpp"

namespace pgtorii::admin {

struct promotion_result {
    ha::outcome refused;
    std::string warning{};  ///< What was lost, if the promotion has overridden a safeguard.
};

/// Makes a node the primary. `is_patient`: open transactions may take as long as a graceful detach,
/// else ten seconds.
runtime::awaitable<promotion_result> promote_node(core::operations& gate, int node,
                                                  bool is_patient);

}  // namespace pgtorii::admin
