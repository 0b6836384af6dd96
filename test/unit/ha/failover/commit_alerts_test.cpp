#include "ha/failover/commit_alerts.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::ha {
namespace {

TEST_CASE("The hint for waiting commits does not suggest the current synchronous_mode")
{
    CHECK(commit_wait_hint(1, true, config::sync_mode::on) ==
          "Make another server an attached standby of node 1.");
    CHECK_THAT(commit_wait_hint(1, true, config::sync_mode::strict),
               Catch::Contains("or set synchronous_mode = on"));
    CHECK_THAT(commit_wait_hint(1, false, config::sync_mode::off),
               Catch::Contains("or change synchronous_standby_names"));
}

}  // namespace
}  // namespace pgtorii::ha
