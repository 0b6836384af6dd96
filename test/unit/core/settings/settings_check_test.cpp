#include "core/settings/settings_check.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using pgtorii::core::found_setting;
using pgtorii::core::settings_between;

namespace {

/// Written with | for \x01 and ~ for \x02.
std::vector<found_setting> between_looks(std::string expected, std::string found)
{
    for (auto* const look : {&expected, &found}) {
        for (char& each : *look) {
            if (each == '|') each = '\x01';
            if (each == '~') each = '\x02';
        }
    }
    return settings_between(expected, found);
}

}  // namespace

TEST_CASE("What code has set on a standby becomes statements")
{
    using changes = std::vector<found_setting>;
    CHECK(between_looks("u|u|work_mem=7", "u|u|work_mem=7").empty());
    CHECK(between_looks("u|u", "u|u|TimeZone=UTC|app.user=o'k\\") ==
          changes{{"app.user", R"(SET "app"."user" TO E'o''k\\')"},
                  {"timezone", R"(SET "timezone" TO E'UTC')"}});
    CHECK(between_looks("u|u|jit=off~work_mem=7", "u|u|jit=off") == changes{{"work_mem", ""}});
    CHECK(between_looks("u|u", R"(u|u|search_path="$user", Shop,"a,""B")") ==
          changes{{"search_path", R"(SET "search_path" TO E'$user', E'shop', E'a,"B')"}});
    CHECK(between_looks("u|u", "u|r") == changes{{"role", R"(SET "role" TO E'r')"}});
    CHECK(between_looks("u|r", "u|u") == changes{{"role", R"(SET "role" TO E'none')"}});
    CHECK(between_looks("u|r", "v|v") ==
          changes{{"session_authorization", R"(SET "session_authorization" TO E'v')"}});
}
