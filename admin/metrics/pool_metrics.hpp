#pragma once

#include "admin/metrics/metrics_page.hpp"
#include "core/links/link_pool.hpp"
#include "core/statistics/session_stats.hpp"

#include <span>

namespace pgtorii::admin {

/// Adds the longest wait in any pool, without names.
void add_longest_wait(metrics_page& page, std::span<const core::pool_load> loads);

/// Adds the metrics of each database and user. Only `pools`, which are bounded and in which a
/// client has logged in, supply labels. The load of any other pool is counted under empty names.
void add_pools(metrics_page& page, std::span<const core::pool_counts> pools,
               std::span<const core::pool_load> loads);

}  // namespace pgtorii::admin
