#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <string>

namespace pgtorii::ha {

struct failover_forecast {
    std::string obstacle{};  ///< Why no standby would be promoted; empty if one would.
    /// The obstacle arises only if the failed primary still sends WAL.
    bool lacks_only_seals = false;
};

/// Makes the decisions of a failover as if the recorded primary had just failed. Requires that
/// server in `observed`.
failover_forecast forecast_failover(cluster_record record, cluster_evidence observed,
                                    const failover_config& config);

}  // namespace pgtorii::ha
