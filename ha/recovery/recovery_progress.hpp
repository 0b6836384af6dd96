#pragma once

#include "ha/recovery/recovery_plan.hpp"
#include "ha/view/synchronized_value.hpp"

#include <chrono>
#include <string>
#include <utility>

namespace pgtorii::ha {

/// The progress of the current or last online recovery.
struct recovery_progress {
    int node = -1;  ///< The server being recovered; -1 if there has been no recovery.
    recovery_step step = recovery_step::none;
    std::chrono::system_clock::time_point started{};
    std::chrono::system_clock::time_point step_started{};
    std::string failure{};  ///< The error, if `step` is `failed`.
};

/// Shares that progress between threads.
using shared_recovery_progress = synchronized_value<recovery_progress>;

}  // namespace pgtorii::ha
