#pragma once

#include "config/parameters/settings.hpp"

#include <filesystem>
#include <optional>

namespace pgtorii::runtime {

/// Returns the lowest CPU quota of this process's control group and its ancestors (version 1 or 2),
/// rounded up to whole CPUs, if there is one. /proc and the mounts are looked up below `root`.
std::optional<int> cgroup_cpu_limit(const std::filesystem::path& root = "/");

/// Returns worker_threads, or for zero the number of CPUs that the affinity mask and the quota
/// allowed at the first call.
int worker_count_of(const config::settings& settings);

}  // namespace pgtorii::runtime
