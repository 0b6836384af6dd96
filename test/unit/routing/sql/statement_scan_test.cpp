#include "routing/sql/statement_scan.hpp"
#include "routing/sql/text_outline.hpp"

#include <catch2/catch.hpp>

#include <random>
#include <string>
#include <string_view>
#include <vector>

using namespace pgtorii::routing;

namespace {

statement_scan scan_of(std::string_view text)
{
    statement_scan scan;
    scan.read(text);
    return scan;
}

const std::vector<std::string> scan_pieces{
    "'",  "''", "\"", "\\", "$",       "$$",     "$t$",     "$1", "$1$", "--",       "-",   "/*",
    "*/", "/",  "*",  ";",  "; ;",     "\n",     " ",       "\r", "E'",  "e'",       "U&'", "a",
    "e",  "E",  "1",  "x$", "SELECT ", "INSERT", "a$b$c$ ", "(",  ")",   "\xC3\xA4", "_",
};

}  // namespace

TEST_CASE("The incremental scanner finds the end of a statement")
{
    CHECK(scan_of("INSERT INTO t VALUES ('a;b', E'\\';', $$;$$, \";\") -- ;\n /* ; */ ;\n")
              .is_single());
    CHECK(scan_of("INSERT INTO t VALUES (1)").first_word() == "INSERT");
    CHECK_FALSE(scan_of("INSERT INTO t VALUES ('a'); SET x = 1").is_single());
    CHECK_FALSE(scan_of("INSERT INTO t VALUES ('a').").first_word().empty());
    CHECK_FALSE(scan_of("INSERT INTO t VALUES ('a").is_single());
    CHECK(scan_of({"INSERT 1;\0 SET x = 1", 20}).is_single());
}

TEST_CASE("The incremental scanner agrees with outline() however the text is split")
{
    std::mt19937 random(5);
    int single = 0;
    for (int round = 0; round < 50'000; ++round) {
        std::string text;
        for (auto left = random() % 12; left > 0; --left) {
            const auto& next = scan_pieces[random() % scan_pieces.size()];
            // In valid SQL no letter directly follows a number, except in an exponent.
            if (!text.empty() && text.back() == '1') text += ' ';
            text += next;
        }
        INFO("round " << round << ": " << text);
        const auto expected = outline(text, {});
        statement_scan scan;
        for (std::string_view rest = text; !rest.empty();) {
            const auto size = 1 + random() % rest.size();
            scan.read(rest.substr(0, size));
            rest.remove_prefix(size);
        }
        REQUIRE(scan.is_single() == expected.is_single);
        if (expected.is_single) ++single;
        if (!expected.first_word.empty())
            REQUIRE(scan.first_word() == expected.first_word.substr(0, 16));
    }
    CHECK(single > 5'000);
}
