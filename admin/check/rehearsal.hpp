#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "ha/failover/failover_forecast.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::check {

/// The predicted results of failovers. No failover is performed.
struct rehearsal {
    std::vector<config::diagnostic> findings;  ///< Only the findings that no other check reports.
    /// One line for each server except the primary, with the predicted result of a failover to it.
    std::vector<std::string> predictions;
};

/// Predicts the result of a failover to each candidate. The result is empty unless pgtorii promotes
/// standbys. `related` has the findings of other checks that affect a failover. A warning or error
/// among them rules out the prediction "ready", unless it concerns another standby.
rehearsal rehearse_failovers(const configuration& conf, const cluster_facts& facts,
                             const std::vector<config::diagnostic>& related,
                             const ha::failover_forecast& forecast = {});

}  // namespace pgtorii::admin::check
