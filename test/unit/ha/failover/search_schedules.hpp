#pragma once

#include "test/unit/ha/failover/search_world.hpp"

#include <limits>

namespace pgtorii::ha::test::search {

struct scripted_fault {
    fault event;
    /// The fault occurs as soon as this returns true, and otherwise when the cluster has settled.
    bool (*is_due)(const server_group&) = nullptr;
};

struct scenario {
    const char* name;
    std::vector<scripted_fault> script{};
    /// Further faults are added after this many scripted ones have occurred.
    std::size_t prelude_length = 1;
};

struct bounds {
    std::vector<fault> faults{};
    int count = 0;  ///< The maximum number of faults added to a scenario.
    int distance = std::numeric_limits<int>::max();  ///< The most steps between two faults.
};

struct search_result {
    std::uint64_t schedule_count = 0;
    std::uint64_t step_count = 0;
    std::string failure{};  ///< The first violation, with the steps that lead to it.
};

/// A depth-first search over fault schedules. States are not merged, because failover_machine's
/// timers make them differ.
struct schedule_search {
    const scenario& base;
    const bounds& limits;
    search_result result{};

    void explore(world state, int fault_count, std::size_t position)
    {
        ++result.schedule_count;
        int distance = 0;
        do {
            ++result.step_count;
            if (fault_count == limits.count || position < base.prelude_length ||
                (fault_count > 0 && distance++ > limits.distance))
                continue;
            for (const auto each : limits.faults) {
                if (!state.allows(each)) continue;
                auto branch = state;
                branch.apply(each);
                explore(std::move(branch), fault_count + 1, position);
            }
        } while (take_step(state, position));
    }

    bool take_step(world& state, std::size_t& position) const
    {
        constexpr fault resume{fault::kind::resume};
        const auto* const next = position < base.script.size() ? &base.script[position] : nullptr;
        if (!(next && next->is_due && next->is_due(state.servers()))) {
            if (state.advance()) return true;
            if (!state.has_stalled_order()) state.check_availability();
        }
        if (next) {
            ++position;
            state.apply(next->event);
            return true;
        }
        if (!state.allows(resume)) return false;
        state.apply(resume);
        return true;
    }
};

/// Runs the scenario with faults inserted at every combination of steps that `limits` allows.
inline search_result run_search(const scenario& base, const bounds& limits, world start)
{
    schedule_search walk{base, limits};
    try {
        walk.explore(std::move(start), 0, 0);
    } catch (const violation& found) {
        walk.result.failure = found.what();
    }
    return walk.result;
}

}  // namespace pgtorii::ha::test::search
