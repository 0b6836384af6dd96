#include "core/login/login_status.hpp"

#include <catch2/catch.hpp>

#include <chrono>

TEST_CASE("One client at a time verifies a password, and only a finished verification counts")
{
    using namespace std::chrono_literals;
    const pgtorii::clock::time_point start{};
    pgtorii::core::login_status login;
    REQUIRE(login.begin_verification(start));
    CHECK(login.is_verifying());
    CHECK_FALSE(login.begin_verification(start + 1h));
    CHECK_FALSE(login.is_verified_after(start));

    login.finish_verification(start + 1s);
    CHECK(login.is_verified_after(start));
    CHECK_FALSE(login.begin_verification(start));

    REQUIRE(login.begin_verification(start + 1s));
    login.abandon_verification();
    CHECK_FALSE(login.is_verified_after(start));
    CHECK(login.begin_verification(start));
}
