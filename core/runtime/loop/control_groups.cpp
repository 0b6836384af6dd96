#include "core/runtime/loop/control_groups.hpp"

#include <algorithm>
#include <fstream>
#include <limits>
#include <sstream>
#include <string>

namespace pgtorii::runtime {

namespace {

using std::filesystem::path;

bool lists_controller(const std::string& list, const std::string& controller)
{
    return ("," + list + ",").find("," + controller + ",") != std::string::npos;
}

/// The lines of /proc/self/cgroup are ID:CONTROLLERS:PATH. Version 2 names no controllers.
path own_cgroup(const path& root, const std::string& controller, bool is_version_2)
{
    std::ifstream file(root / "proc/self/cgroup");
    std::string id;
    std::string controllers;
    std::string group;
    while (std::getline(file, id, ':') && std::getline(file, controllers, ':') &&
           std::getline(file, group))
        if (is_version_2 ? controllers.empty() : lists_controller(controllers, controller))
            return group;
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

std::optional<std::int64_t> memory_limit_of(const path& group, bool is_version_2)
{
    std::int64_t bytes = 0;  // "max" means no limit
    std::ifstream(group / (is_version_2 ? "memory.max" : "memory.limit_in_bytes")) >> bytes;
    return bytes > 0 ? std::optional{bytes} : std::nullopt;
}

template <class Limit>
std::optional<Limit> lowest_limit(const path& root, const std::string& controller,
                                  std::optional<Limit> (*limit_of)(const path&, bool))
{
    std::optional<Limit> lowest;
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
        if (!is_version_2 && (type != "cgroup" || !lists_controller(options, controller))) continue;

        path mounted_group;
        path mount_point;
        std::istringstream(line) >> skipped >> skipped >> skipped >> mounted_group >> mount_point;
        const auto below =
            own_cgroup(root, controller, is_version_2).lexically_relative(mounted_group);
        if (below.empty() || *below.begin() == "..") continue;  // the mount shows another group
        auto group = root / mount_point.relative_path();
        for (const auto& name : "." / below) {
            group /= name;
            const auto limit = limit_of(group, is_version_2);
            if (limit && (!lowest || *limit < *lowest)) lowest = limit;
        }
    }
    return lowest;
}

}  // namespace

std::optional<int> cgroup_cpu_limit(const path& root)
{
    return lowest_limit(root, "cpu", cpu_quota_of);
}

std::optional<std::int64_t> cgroup_memory_limit(const path& root)
{
    return lowest_limit(root, "memory", memory_limit_of);
}

}  // namespace pgtorii::runtime
