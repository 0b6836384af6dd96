#include "ha/client/password_output.hpp"

#include <catch2/catch.hpp>

using namespace std::literals;

TEST_CASE("A password command prints a password and an optional lifetime")
{
    const auto [text, lifetime] =
        GENERATE(table<std::string, int>({{" a b ", 600},
                                          {" a b \n\n", 600},
                                          {" a b \r\n30\r\n", 30},
                                          {" a b \n0", 1},
                                          {" a b \n9999999999\n", 86'400}}));
    const auto output = pgtorii::ha::parse_password_output(text, 600s);
    REQUIRE(output.password);
    CHECK(output.password->view() == " a b ");
    CHECK(output.lifetime.count() == lifetime);
}

TEST_CASE("Invalid output of a password command is rejected without being quoted")
{
    const auto text = GENERATE(""s, "\n"s, "\nsesame"s, "sesame\0x"s, "warning\nsesame"s,
                               "sesame\n-1"s, "sesame\n5min"s, "sesame\n5\n6"s);
    const auto output = pgtorii::ha::parse_password_output(text, 600s);
    CHECK(!output.password);
    CHECK(!output.failure.empty());
    CHECK(output.failure.find("sesame") == std::string::npos);
}
