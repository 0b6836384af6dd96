#pragma once

#include "test/unit/ha/failover/failover_world.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::ha::test {

/// A simulated primary and two standbys, which pgtorii has monitored for three seconds.
struct running_world : failover_world {
    running_world()
    {
        start();
        run_for(3s);
    }
    void run_until(plan_step step)
    {
        for (int i = 0; i < 200 && record().plan.step != step; ++i) run_for(1ms);
        REQUIRE(record().plan.step == step);
    }
    bool has_succeeded() const { return answer && !*answer; }
    bool was_refused() const { return answer && *answer; }
};

}  // namespace pgtorii::ha::test
