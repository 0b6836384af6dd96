#include "routing/sql/code_facts.hpp"

#include "routing/sql/analyze.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using namespace pgtorii::routing;

namespace {

code_facts executing(const std::string& expression)
{
    return read_code("plpgsql", "BEGIN EXECUTE " + expression + "; END");
}

}  // namespace

TEST_CASE("EXECUTE of a constant runs the statements in it")
{
    for (const auto* const text :
         {"'DELETE FROM t'", "E'DELETE FROM t' INTO a USING b", "$q$SELECT '$$'; DELETE FROM t$q$",
          "'DELETE FROM'\n' t WHERE a = ''b'' '", "('DELETE ' || ('FROM t'))"}) {
        INFO(text);
        const auto code = executing(text);
        CHECK(code.is_complete);
        CHECK(code.body.statements.back().targets == std::vector<std::string>{"t"});
    }
}

TEST_CASE("A text is hidden if a variable or a setting has a part in it")
{
    for (const auto* const text :
         {"a", "'TABLE t' || a", "'TABLE t'::d", "'TABLE t' FROM u", R"('TABLE \164')",
          R"($q$SELECT '\'$q$)", "U&'TABLE !0074' UESCAPE '!'", "X'01'", ""}) {
        INFO(text);
        CHECK_FALSE(executing(text).is_complete);
    }
}
