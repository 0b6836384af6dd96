#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>

// Reads the limits of this process's control group and its ancestors, in version 1 or 2. /proc and
// the mounts are looked up below `root`.

namespace pgtorii::runtime {

/// Returns the lowest CPU quota, rounded up to whole CPUs, if there is one.
std::optional<int> cgroup_cpu_limit(const std::filesystem::path& root = "/");
/// Returns the lowest memory limit in bytes, if there is one.
std::optional<std::int64_t> cgroup_memory_limit(const std::filesystem::path& root = "/");

}  // namespace pgtorii::runtime
