#include "core/runtime/loop/worker_count.hpp"

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <limits>
#include <sched.h>
#include <sstream>
#include <string>
#include <thread>

namespace pgtorii::runtime {

namespace {

using std::filesystem::path;

bool lists_cpu_controller(const std::string& list)
{
    return ("," + list + ",").find(",cpu,") != std::string::npos;
}

/// The lines of /proc/self/cgroup are ID:CONTROLLERS:PATH. Version 2 names no controllers.
path own_cgroup(const path& root, bool is_version_2)
{
    std::ifstream file(root / "proc/self/cgroup");
    std::string id;
    std::string controllers;
    std::string group;
    while (std::getline(file, id, ':') && std::getline(file, controllers, ':') &&
           std::getline(file, group))
        if (is_version_2 ? controllers.empty() : lists_cpu_controller(controllers)) return group;
    return {};
}

std::optional<int> cpu_quota_of(const path& group, bool is_version_2)
{
    std::int64_t quota = 0;  // "max" and -1 mean no limit
    std::int64_t period = 0;
    if (is_version_2) {
        std::ifstream(group / "cpu.max") >> quota >> period;
    } else {
        std::ifstream(group / "cpu.cfs_quota_us") >> quota;
        std::ifstream(group / "cpu.cfs_period_us") >> period;
    }
    if (quota <= 0 || period <= 0) return {};
    return static_cast<int>(
        std::min<std::int64_t>((quota - 1) / period + 1, std::numeric_limits<int>::max()));
}

int usable_cpu_count()
{
    cpu_set_t mask;
    const int count = ::sched_getaffinity(0, sizeof mask, &mask) == 0
                          ? CPU_COUNT(&mask)
                          : static_cast<int>(std::thread::hardware_concurrency());
    return std::max(1, std::min(count, cgroup_cpu_limit().value_or(count)));
}

}  // namespace

std::optional<int> cgroup_cpu_limit(const path& root)
{
    std::optional<int> lowest;
    std::ifstream mounts(root / "proc/self/mountinfo");
    for (std::string line; std::getline(mounts, line);) {
        // ID PARENT DEVICE ROOT MOUNT_POINT ... - TYPE SOURCE OPTIONS
        const auto separator = line.find(" - ");
        if (separator == std::string::npos) continue;
        std::string skipped;
        std::string type;
        std::string options;
        std::istringstream(line.substr(separator)) >> skipped >> type >> skipped >> options;
        const bool is_version_2 = type == "cgroup2";
        if (!is_version_2 && (type != "cgroup" || !lists_cpu_controller(options))) continue;

        path mounted_group;
        path mount_point;
        std::istringstream(line) >> skipped >> skipped >> skipped >> mounted_group >> mount_point;
        const auto below = own_cgroup(root, is_version_2).lexically_relative(mounted_group);
        if (below.empty() || *below.begin() == "..") continue;  // the mount shows another group
        auto group = root / mount_point.relative_path();
        for (const auto& name : "." / below) {
            group /= name;
            const auto quota = cpu_quota_of(group, is_version_2);
            if (quota && (!lowest || *quota < *lowest)) lowest = quota;
        }
    }
    return lowest;
}

int worker_count_of(const config::settings& settings)
{
    if (settings.worker_threads > 0) return settings.worker_threads;
    static const int cpu_count = usable_cpu_count();
    return cpu_count;
}

}  // namespace pgtorii::runtime
