#include "admin/commands/rolling_restart.hpp"

#include "admin/parameters/restart_request.hpp"

#include <catch2/catch.hpp>

#include <random>

namespace pgtorii::admin::control {

using parameters::limit_of;
using parameters::value_map;

TEST_CASE("Rolling restart: no standby ever runs with a lower limit than the primary")
{
    for (unsigned seed = 1; seed <= 2'000; ++seed) {
        CAPTURE(seed);
        std::minstd_rand random{seed};
        value_map recorded;
        value_map primary;
        for (const auto* const name : parameters::standby_limits) {
            primary[name] = std::to_string(8 + random() % 4);
            if (random() % 2 == 0) recorded[name] = std::to_string(8 + random() % 4);
        }
        auto standby = primary;
        const auto restart = [](value_map& running, const value_map& stored) {
            for (const auto& [name, value] : stored) running[name] = value;
        };
        for (const auto stage : plan_restarts(recorded, primary, true, seed % 2 == 0)) {
            if (stage == restart_stage::switchover) std::swap(primary, standby);
            if (stage == restart_stage::primary)
                restart(primary, recorded);
            else
                restart(standby, parameters::values_for_standby(recorded, primary, {}));
            for (const auto* const name : parameters::standby_limits)
                REQUIRE(limit_of(standby, name) >= limit_of(primary, name));
        }
        REQUIRE(parameters::changes_between(primary, recorded).empty());
        REQUIRE(parameters::changes_between(standby, recorded).empty());
    }
}

TEST_CASE("Server parameters: a list is set element by element, and reset if it is empty")
{
    using parameters::alter_statement;
    CHECK(alter_statement("shared_preload_libraries", R"(a, "$libdir/B, c")") ==
          R"(ALTER SYSTEM SET "shared_preload_libraries" = E'a', E'$libdir/B, c')");
    CHECK(alter_statement("shared_preload_libraries", "") ==
          R"(ALTER SYSTEM RESET "shared_preload_libraries")");
    CHECK(alter_statement("a.b", "x, y") == R"(ALTER SYSTEM SET "a"."b" = E'x, y')");
}

TEST_CASE("Server parameters: a record made by hand cannot set those of a host or of pgtorii")
{
    const value_map recorded{{"port", "1"}, {"hot_standby", "off"}, {"a\"", "1"}, {"jit", "off"}};
    CHECK(parameters::values_for_standby(recorded, {}, {}) == value_map{{"jit", "off"}});
}

TEST_CASE("Server parameters: the undo file tells an empty value from none")
{
    CHECK(parameters::parse_undo_file("a\t\t.\nb\t\\N\t.\nc\t\\\\N\\t \t.\ntorn\tval") ==
          parameters::change_map{{"a", ""}, {"b", std::nullopt}, {"c", "\\N\t "}});
}

}  // namespace pgtorii::admin::control
