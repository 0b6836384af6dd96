#include "core/settings/date_style.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("A SET of DateStyle is completed with the parts that it keeps")
{
    const auto [value, previous, expected] = GENERATE(table<std::string, std::string, std::string>({
        {"SQL", "", "sql, default"},
        {"European", "", "dmy, default"},
        {"", "", "default"},
        {"", "SET DateStyle TO 'iso, dmy'", "iso, dmy"},
        {" ", "SET DateStyle TO 'german, default'", "german, default"},
        {"PostgreSQL", "SET DateStyle TO 'ymd, default'", "postgres, ymd"},
        {"German", "SET DateStyle TO 'iso, ymd'", "german, dmy"},
        {"NonEuropean", "SET DateStyle TO 'sql, dmy'", "sql, mdy"},
        {"German, default", "SET DateStyle TO 'iso, ymd'", "german, default"},
    }));
    CHECK(complete_date_style(value, previous, false) == "SET DateStyle TO '" + expected + "'");
}

}  // namespace pgtorii::core
