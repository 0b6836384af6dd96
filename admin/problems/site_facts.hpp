#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/server_survey.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <chrono>
#include <vector>

namespace pgtorii::admin::problems {

/// What the rules examine. `pgtorii check` gathers it once, and the running process at each check.
struct site_facts {
    const configuration& conf;
    const ha::cluster_evidence& evidence;
    const ha::cluster_record& record;
    const server_surveys& surveys;
    std::chrono::system_clock::time_point now{};

    const ha::failover_config& failover() const { return conf.cluster.failover; }
    /// Returns a survey that is not known if the server has none.
    const server_survey& survey_of(const ha::server_evidence& server) const;
    /// Returns the recorded primary if it is writable, else another writable server, else null.
    const ha::server_evidence* primary() const;
    /// Returns the configured servers that respond.
    std::vector<const ha::server_evidence*> responding() const;
    /// Returns the standbys that pgtorii may promote; none without a primary.
    std::vector<const ha::server_evidence*> candidates() const;
};

}  // namespace pgtorii::admin::problems
