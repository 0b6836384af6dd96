#include "core/settings/date_style.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("A SET of DateStyle is completed with the parts that it keeps")
{
    const auto [value, previous, expected] = GENERATE(table<std::string, std::string, std::string>({
        {"SQL", "", "sql, default"},
        {"European", "", "dmy, default"},
        {"''", "", "default"},
        {"''", "SET DateStyle TO 'iso, dmy'", "iso, dmy"},
        {"' '", "SET DateStyle TO 'german, default'", "german, default"},
        {"PostgreSQL", "SET DateStyle TO 'ymd, default'", "postgres, ymd"},
        {"German", "SET DateStyle TO 'iso, ymd'", "german, dmy"},
        {"$$NonEuropean$$ /* iso */", "SET DateStyle TO 'sql, dmy'", "sql, mdy"},
    }));
    CHECK(complete_date_style("SET DateStyle = " + value, previous, false) ==
          "SET DateStyle TO '" + expected + "'");
}

TEST_CASE("A SET of DateStyle with escapes cannot be completed")
{
    for (const auto* const set :
         {R"(SET DateStyle = E'\x44MY')", R"(SET DateStyle = E'euro\54sql')",
          "SET DateStyle = 'D'\n'MY'"}) {
        CHECK_FALSE(complete_date_style(set, "", false));
        CHECK_FALSE(complete_date_style("SET DateStyle = SQL", set, false));
    }
}

}  // namespace pgtorii::core
