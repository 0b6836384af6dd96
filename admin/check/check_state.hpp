#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/check/check_findings.hpp"
#include "ha/failover/failover_forecast.hpp"
#include "ha/record/cluster_record.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// The contents of the state files pgtorii_ha and pgpool_status, combined as at startup.
struct stored_state {
    ha::cluster_record record;
    bool is_corrupt = false;
    ha::cluster_evidence evidence{};  ///< The probes of this check, as a starting pgtorii has them.
    ha::cluster_record decided{};     ///< `record` after the first decision on that evidence.
};

stored_state read_stored_state(const configuration& conf, const cluster_facts& facts);

/// Returns what would keep a failover from promoting any standby.
ha::failover_forecast forecast_of(const configuration& conf, const stored_state& stored);

/// Finds the servers that respond, but that pgtorii will not use because of its stored state.
std::vector<config::diagnostic> check_state(const configuration& conf, const stored_state& stored,
                                            bool is_running);

}  // namespace pgtorii::admin::check
