#pragma once

#include "ha/recovery/recovery_plan.hpp"
#include "ha/view/board.hpp"

#include <chrono>
#include <string>
#include <utility>

namespace pgtorii::ha {

/// The present online recovery, or the last one.
struct recovery_progress {
    int node = -1;  ///< The server that comes back; -1: there was no recovery yet.
    recovery_step step = recovery_step::none;
    std::chrono::system_clock::time_point started{};
    std::chrono::system_clock::time_point step_started{};
    std::string failure{};  ///< When step is `failed`.
};

/// The progress of online recovery.
using recovery_board = board<recovery_progress>;

}  // namespace pgtorii::ha
