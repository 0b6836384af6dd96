#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/evidence.hpp"

namespace pgtorii::ha {

/// Explains why `view` has no primary that accepts connections. If nothing is under way to end the
/// outage, its `stalled_since` is `now`.
outage explain_outage(const cluster_view& view, const cluster_record& record,
                      const cluster_evidence& observed, const failover_config& rules,
                      clock::time_point now);

}  // namespace pgtorii::ha
