#pragma once

#include "ha/record/cluster_record.hpp"

namespace pgtorii::ha {

/// Whether one step of failover_machine may turn `before` into `after`. Both use the same node ids.
bool is_legal_transition(const cluster_record& before, const cluster_record& after);

}  // namespace pgtorii::ha
