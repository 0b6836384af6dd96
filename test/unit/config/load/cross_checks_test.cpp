#include "config/load/cross_checks.hpp"

#include <catch2/catch.hpp>

namespace {

using namespace pgtorii::config;

settings with_backend()
{
    settings values;
    values.backends.resize(1);
    values.backends[0].configured = true;
    return values;
}

}  // namespace

TEST_CASE("What this version does not do is told")
{
    auto values = with_backend();
    CHECK(warn_if_no_backend(values, "f").empty());
    SECTION("a gate without a backend")
    {
        const auto found = warn_if_no_backend(settings{}, "f");
        REQUIRE(found.size() == 1);
        CHECK(found[0].message.find("no backend") == 0);
    }
}
