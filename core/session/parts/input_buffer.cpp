#include "core/session/parts/input_buffer.hpp"

#include "core/runtime/loop/control_groups.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>

namespace pgtorii::core {

namespace {

std::size_t read_available_memory()
{
    auto available = static_cast<std::size_t>(::sysconf(_SC_PHYS_PAGES)) *
                     static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    if (const auto limit = runtime::cgroup_memory_limit())
        available = std::min(available, static_cast<std::size_t>(*limit));
    for (const auto resource : {RLIMIT_AS, RLIMIT_DATA}) {
        if (rlimit limit{}; ::getrlimit(resource, &limit) == 0)
            available = std::min<std::size_t>(available, limit.rlim_cur);
    }
    return available;
}

std::size_t quarter_of_memory()
{
    static const auto bytes = read_available_memory() / 4;
    return bytes;
}

}  // namespace

std::size_t request_memory::limit(const config::settings& settings)
{
    constexpr std::size_t default_max = 256UL * 1024 * 1024;
    return settings.request_memory_max > 0 ? static_cast<std::size_t>(settings.request_memory_max)
                                           : std::min(quarter_of_memory(), default_max);
}

std::size_t request_memory::statement_text_limit(const config::settings& settings)
{
    return settings.request_memory_max > 0 ? limit(settings) / 2 : quarter_of_memory();
}

}  // namespace pgtorii::core
