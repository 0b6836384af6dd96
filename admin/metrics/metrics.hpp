#pragma once

#include "admin/problems/problem.hpp"
#include "core/process/operations.hpp"

#include <string>

namespace pgtorii::admin {

/// Returns all metrics in Prometheus' text format. Does not wait for the workers, so a scrape
/// delays no session. Pool metrics have user names as labels, and are omitted unless
/// `includes_pools` is true.
std::string metrics_of(const core::operations& proxy, const std::vector<problems::problem>& current,
                       const std::vector<problems::problem>& notices, bool includes_pools);

/// One request for the metrics of pgpool2_exporter.
struct scrape {
    std::uint64_t number = 0;  ///< Counts the scrapes, starting at 1.
    clock::time_point began{};
};

/// Returns the metrics under the names of pgpool2_exporter, for existing dashboards.
std::string pgpool2_metrics_of(const core::operations& proxy, const core::census& snapshot,
                               const scrape& current_scrape);

}  // namespace pgtorii::admin
