#pragma once

#include <atomic>
#include <cstdint>

namespace pgtorii::core {

/// What a shared link has to know of its database's catalog. Any thread.
struct catalog_signs {
    /// Grows with every change that is noticed.
    std::atomic<std::uint64_t> generation{0};
};

}  // namespace pgtorii::core
