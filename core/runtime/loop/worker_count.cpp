#include "core/runtime/loop/worker_count.hpp"

#include "core/runtime/loop/control_groups.hpp"

#include <algorithm>
#include <sched.h>
#include <thread>

namespace pgtorii::runtime {

namespace {

int usable_cpu_count()
{
    cpu_set_t mask;
    const int count = ::sched_getaffinity(0, sizeof mask, &mask) == 0
                          ? CPU_COUNT(&mask)
                          : static_cast<int>(std::thread::hardware_concurrency());
    return std::max(1, std::min(count, cgroup_cpu_limit().value_or(count)));
}

}  // namespace

int worker_count_of(const config::settings& settings)
{
    if (settings.worker_threads > 0) return settings.worker_threads;
    static const int cpu_count = usable_cpu_count();
    return cpu_count;
}

}  // namespace pgtorii::runtime
