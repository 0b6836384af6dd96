#include "core/prepared/prepare_command.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

TEST_CASE("The query of a PREPARE command follows the first AS outside parentheses")
{
    CHECK(read_prepare_command("PREPARE s AS SELECT 1 AS a").query == " SELECT 1 AS a");
    CHECK(read_prepare_command("prepare s(int)as(SELECT $1)").query == "(SELECT $1)");
    CHECK(read_prepare_command(R"(PREPARE "as" /* as */ ("(", x.as) As TABLE t)").query ==
          " TABLE t");
}

TEST_CASE("A PREPARE command infers the types that its list does not give")
{
    const auto infers = [](std::string_view sql) { return read_prepare_command(sql).infers_types; };
    CHECK_FALSE(infers("PREPARE s AS SELECT 1"));
    CHECK_FALSE(infers("PREPARE s (int, numeric(9, 2)) AS SELECT $1, $2"));
    CHECK(infers("PREPARE s AS SELECT $1"));
    CHECK(infers("PREPARE s (numeric(9, 2)) AS SELECT $1, $2"));
    CHECK(infers(R"(PREPARE s (pg_catalog."unknown") AS SELECT $1)"));
}

}  // namespace pgtorii::core
