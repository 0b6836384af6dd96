#pragma once

#include "admin/metrics/metrics_page.hpp"
#include "core/links/link_pool.hpp"
#include "core/statistics/session_stats.hpp"

#include <span>

namespace pgtorii::admin {

/// Adds the longest current wait in any pool, as a metric without labels.
void add_longest_wait(metrics_page& page, std::span<const core::pool_load> loads);

/// Adds the metrics of each database and user. To limit the number of time series, labels come only
/// from `pools`, a bounded list of the pools in which a client has logged in. The load of any other
/// pool is counted under empty labels.
void add_pools(metrics_page& page, std::span<const core::pool_counts> pools,
               std::span<const core::pool_load> loads);

}  // namespace pgtorii::admin
