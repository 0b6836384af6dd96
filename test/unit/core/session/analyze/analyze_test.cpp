#include "core/session/analyze/analyze.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core::stage_test {

TEST_CASE_METHOD(stage_fixture, "The analysis of a Query distinguishes a read from a write")
{
    const auto sql = GENERATE(as<std::string_view>{}, a_read, a_write);
    const auto analyzed = analyze(query(sql));
    CHECK(analyzed.what == analyzed_request::kind::query);
    CHECK(analyzed.sql == sql);
    CHECK(session.work().request.facts->first().is_read == (sql == a_read));
}

TEST_CASE("A Query that is longer than both limits is not parsed")
{
    stage_fixture test{"analyze_bytes_max = 20000\nlong_statement_size_max = 0\n"};
    const auto text = query("SELECT '" + std::string(30'000, 'x') + "'");
    const auto analyzed = test.analyze(messages{}.raw(text.bytes().first(25'000)));
    CHECK(analyzed.what == analyzed_request::kind::long_query);
    CHECK_FALSE(test.session.work().request.facts->is_parsed);
}

TEST_CASE_METHOD(
    stage_fixture,
    "Extended messages are a single statement only if they are whole and self-contained")
{
    using kind = analyzed_request::kind;
    SECTION("one read")
    {
        const auto analyzed = analyze(parse_bind_execute(a_read).sync());
        CHECK(analyzed.what == kind::single_statement);
        CHECK(analyzed.sql == a_read);
    }
    SECTION("a write")
    {
        CHECK(analyze(parse_bind_execute(a_write).sync()).what == kind::single_statement);
    }
    SECTION("a function that may name prepared statements")
    {
        CHECK(analyze(parse_bind_execute("SELECT f()").sync()).what == kind::messages);
    }
    SECTION("no Sync")
    {
        CHECK(analyze(parse_bind_execute(a_read).flush()).what == kind::messages);
    }
    SECTION("in a transaction")
    {
        begin_transaction();
        CHECK(analyze(parse_bind_execute(a_read).sync()).what == kind::single_statement);
    }
}

}  // namespace pgtorii::core::stage_test
