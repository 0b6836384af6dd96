#include "core/reload/secret_watch.hpp"

#include <catch2/catch.hpp>

TEST_CASE("Changed secret files are loaded when two checks have seen the same contents")
{
    using pgtorii::core::secret_watch;
    const auto version = [](std::size_t hash) {
        return pgtorii::core::file_digests{{"server.crt", {.hash = hash}}};
    };
    const pgtorii::clock::time_point now{};
    secret_watch watch{version(1)};
    CHECK_FALSE(watch.observe(version(2), now));
    CHECK_FALSE(watch.observe(version(3), now));
    CHECK(watch.is_changing());
    CHECK(watch.observe(version(3), now));
    watch.reject("invalid", now);

    SECTION("rejected files are tried again only after a pause")
    {
        CHECK_FALSE(watch.observe(version(3), now));
        CHECK_FALSE(watch.is_changing());
        CHECK(watch.observe(version(3), now + secret_watch::retry_period));
    }
    SECTION("another change ends the pause")
    {
        CHECK_FALSE(watch.observe(version(4), now));
        CHECK(watch.rejection() == "invalid");
        CHECK(watch.observe(version(4), now));
    }
    SECTION("restored files clear the rejection, and are not loaded")
    {
        CHECK_FALSE(watch.observe(version(1), now));
        CHECK_FALSE(watch.observe(version(1), now));
        CHECK(watch.rejection().empty());
    }
}
