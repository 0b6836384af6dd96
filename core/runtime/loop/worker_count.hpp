#pragma once

#include "config/parameters/settings.hpp"

namespace pgtorii::runtime {

/// Returns the number of CPUs that the affinity mask and the quota allowed at the first call.
int usable_cpu_count();

/// Returns worker_threads, or for zero usable_cpu_count().
int worker_count_of(const config::settings& settings);

}  // namespace pgtorii::runtime
