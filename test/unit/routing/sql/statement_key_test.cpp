#include "routing/sql/statement_key.hpp"

#include <catch2/catch.hpp>

#include <initializer_list>
#include <string>
#include <utility>

using namespace pgtorii::routing;

namespace {

std::string key_of(std::string_view sql, omission omitted = omission::comments_and_data)
{
    statement_key key{1000};
    return std::string{key.make(sql, omitted) ? key.text() : "refused"};
}

}  // namespace

TEST_CASE("A key is the text with the same constant for all of a kind")
{
    for (const auto& [sql, key] : std::initializer_list<std::pair<const char*, const char*>>{
             {"42, 2147483647, 00000000001", "0, 0, 0"},
             {"2147483648, 1.5, 1., 1e-5, .5", "0.0, 0.0, 0.0, 0.0, .0"},
             {"'a;''b', 'gr\xFCn', 'a\\', date'b', N'c'", "'', '', '', date'', N''"},
             {R"(E'a\'b\\', e'\n', E'\x41', E'\_')", R"(E'', e'', E'\x41', E'\_')"},
             {"$$a$$, $q$ $$ $q$, $23", "$$$$, $$$$, $1"},
             {"a1, a$1, \"1 '\", \"\xC3\xA4\"\"2\"", "a1, a$1, \"1 '\", \"\xC3\xA4\"\"2\""},
             {"B'1', X'1', U&'a'", "B'1', X'1', U&'a'"},
             {"'a' -- c\n'b', E'a'\n'\\', 1'", "'a' --\n'b', E'a'\n'\\', 1'"},
             {"'IN_HOT_STANDBY', a IN (E'\\x41')", "'IN_HOT_STANDBY', a IN (0)"},
             {"VALUES -- a\n(1 /* b */), -- c\n(f() -- d\n)", "VALUES --\n(0,f())"},
             {"s.values(1), (2), s./**/values(3), (4)", "s.values(0), (0), s./**/values(0), (0)"},
             {"1-/* /* ' */ */2/3 -- '", "0-/**/0/0 --"},
             {"a IN (1, -2.5, 'x', $3, NULL)", "a IN (0)"},
             {"a in(1::d, f(2), NULL::d , f(3), -1::d)", "a in(0,0::d,f(0),-0::d)"},
             {"a IN ( (SELECT 1, 2))", "a IN ( (SELECT 0, 0))"},
             {"VALUES (1, now()), (DEFAULT, now()) , (true, 2)", "VALUES (0,now(),DEFAULT)"},
             {"ARRAY[1, ARRAY[2, 3]], ARRAY[], ARRAY[[4, 5], [6, 7]]",
              "ARRAY[0,ARRAY[0]], ARRAY[], ARRAY[[0]]"},
             {"pin(1, 2), \"in\"(1, 2), f -- in\n(1, 2)",
              "pin(0, 0), \"in\"(0, 0), f --\n(0, 0)"}}) {
        // The bytes that are tested together depend on the position in the text.
        for (std::size_t width = 0; width < 36; ++width) {
            const std::string margin(width, ' ');
            REQUIRE(key_of(margin + sql + '\n' + margin) == margin + key + '\n' + margin);
        }
    }
    CHECK(key_of("SET a = 'b' /* c */; SELECT 1 IN (2, 3)", omission::comments) ==
          "SET a = 'b' /**/; SELECT 1 IN (2, 3)");
}

TEST_CASE("A text whose tokens are in doubt has no key")
{
    for (const char* sql :
         {"/* /* c */ 1", "'open", "E'open\\'", "\"open", "$a$open$b$", "1a", "1e", "1..2", ".1.2",
          "0x1", "1_0", "$1a", "1$", "$ 1", "$$a$$e'b'", "a IN (1", "a IN (1]", "a IN (b; c)"}) {
        INFO(sql);
        CHECK(key_of(sql) == "refused");
    }
    CHECK(key_of({"'\0'", 3}) == "refused");
}

TEST_CASE("Data does not lengthen a key, and nesting is bounded")
{
    std::string rows = "(0, '', now())";
    for (int i = 0; i < 10'000; ++i)
        rows += i % 2 == 0 ? ", (-5, NULL, now())" : ", (1.5, E'\\';', now())";
    CHECK(key_of("INSERT INTO t VALUES " + rows + ";") == "INSERT INTO t VALUES (0,now());");
    CHECK(key_of("E'\\001" + std::string(2000, 'a') + "'") == "E''");
    CHECK(key_of(std::string(1001, 'a')) == "refused");
    std::string nested;
    for (int i = 0; i < 100; ++i) nested = "in(" + nested + ")";
    CHECK(key_of(nested) == "refused");
}

TEST_CASE("A key is split into statements where its text is")
{
    const std::string sql = "; a 'b;' ; /* ; */ ;c \";\" --;";
    statement_key key{1000};
    REQUIRE(key.make(sql, omission::comments_and_data));
    std::string parts;
    for (const auto& each : key.statements(sql))
        parts.append(each.sql).append("=").append(each.key).append(each.lacks_data ? "!" : ".");
    CHECK(parts == " a 'b;' = a '' !c \";\" --;=c \";\" --.");
}
