#include "core/runtime/loop/worker_count.hpp"

#include "core/runtime/loop/control_groups.hpp"

#include <algorithm>
#include <sched.h>
#include <thread>

namespace pgtorii::runtime {

namespace {

int count_cpus()
{
    cpu_set_t mask;
    const int count = ::sched_getaffinity(0, sizeof mask, &mask) == 0
                          ? CPU_COUNT(&mask)
                          : static_cast<int>(std::thread::hardware_concurrency());
    return std::max(1, std::min(count, cgroup_cpu_limit().value_or(count)));
}

}  // namespace

int usable_cpu_count()
{
    static const int count = count_cpus();
    return count;
}

int worker_count_of(const config::settings& settings)
{
    return settings.worker_threads > 0 ? settings.worker_threads : usable_cpu_count();
}

}  // namespace pgtorii::runtime
