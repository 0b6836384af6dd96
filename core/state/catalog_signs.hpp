#pragma once

#include <atomic>
#include <cstdint>

namespace pgtorii::core {

/// What a shared link has to know of its database's catalog. Any thread.
struct catalog_signs {
    /// Grows with every change that is noticed.
    std::atomic<std::uint64_t> generation{0};
    /// An IMMUTABLE function reads a setting or the role, which becomes a constant in cached plans.
    std::atomic<bool> folds_settings{false};
};

}  // namespace pgtorii::core
