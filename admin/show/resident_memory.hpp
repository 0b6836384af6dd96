#pragma once

#include <cstdint>
#include <fstream>
#include <optional>

namespace pgtorii::admin {

/// Returns the number of this process's pages in memory, or nullopt if /proc is not mounted.
inline std::optional<std::uint64_t> resident_page_count()
{
    std::uint64_t total = 0;
    std::uint64_t resident = 0;
    if (std::ifstream file{"/proc/self/statm"}; file >> total >> resident) return resident;
    return std::nullopt;
}

}  // namespace pgtorii::admin
