#include "core/settings/settings_check.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using pgtorii::core::found_setting;
using pgtorii::core::settings_between;

namespace {

/// Compares two snapshots of settings, in which | and ~ stand for the separators \x01 and \x02.
std::vector<found_setting> changes_between(std::string expected, std::string found)
{
    for (auto* const snapshot : {&expected, &found}) {
        for (char& each : *snapshot) {
            if (each == '|') each = '\x01';
            if (each == '~') each = '\x02';
        }
    }
    return settings_between(expected, found);
}

}  // namespace

TEST_CASE("Settings that a function has changed on a standby are turned into SET statements")
{
    using changes = std::vector<found_setting>;
    CHECK(changes_between("u|u|work_mem=7", "u|u|work_mem=7").empty());
    CHECK(changes_between("u|u", "u|u|TimeZone=UTC|app.user=o'k\\") ==
          changes{{"app.user", R"(SET "app"."user" TO E'o''k\\')"},
                  {"timezone", R"(SET "timezone" TO E'UTC')"}});
    CHECK(changes_between("u|u|jit=off~work_mem=7", "u|u|jit=off") == changes{{"work_mem", ""}});
    CHECK(changes_between("u|u", R"(u|u|search_path="$user", Shop,"a,""B")") ==
          changes{{"search_path", R"(SET "search_path" TO E'$user', E'shop', E'a,"B')"}});
    CHECK(changes_between("u|u", "u|r") == changes{{"role", R"(SET "role" TO E'r')"}});
    CHECK(changes_between("u|r", "u|u") == changes{{"role", R"(SET "role" TO E'none')"}});
    CHECK(changes_between("u|r", "v|v") ==
          changes{{"session_authorization", R"(SET "session_authorization" TO E'v')"}});
}

TEST_CASE("An escaped value is set with the same escapes")
{
    using pgtorii::core::statement_to_set_escaped;
    CHECK(statement_to_set_escaped("role", R"(\303\251\\')") == R"(SET "role" TO E'\303\251\\''')");
    CHECK(statement_to_set_escaped("search_path", R"("\303\251", a)") ==
          R"(SET "search_path" TO E'\303\251', E'a')");
}
