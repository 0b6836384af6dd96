#pragma once

#include "admin/problems/problem.hpp"
#include "core/operations.hpp"

#include <string>

namespace pgtorii::admin {

/// All metrics in Prometheus' text format. Asks no worker: a scrape holds up no session. The
/// metrics of pools have user names as labels, and are left out unless `includes_pools` is true.
std::string metrics_of(const core::operations& gate, const std::vector<problems::problem>& current,
                       bool includes_pools);

/// One request for the metrics of pgpool2_exporter.
struct scrape {
    std::uint64_t number = 0;  ///< From 1.
    clock::time_point began{};
};

/// The same facts under the names that pgpool2_exporter gives them, for dashboards that know those.
std::string pgpool2_metrics_of(const core::operations& gate, const core::census& everybody,
                               const scrape& this_one);

}  // namespace pgtorii::admin
