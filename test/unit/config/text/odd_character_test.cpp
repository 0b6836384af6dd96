#include "config/text/odd_character.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::config;

TEST_CASE("Characters of word processors are found and named, in UTF-8 and in Windows-1252")
{
    const struct {
        std::string text;
        const char* name;
    } cases[] = {
        {"a\xe2\x80\x98", "a curly quote \xe2\x80\x98 (U+2018)"},
        {"a\x91", "a curly quote \xe2\x80\x98 (U+2018)"},
        {"a\xe2\x80\x9d", "a curly quote \xe2\x80\x9d (U+201D)"},
        {"a\x94", "a curly quote \xe2\x80\x9d (U+201D)"},
        {"a\xc2\xa0", "a no-break space (U+00A0)"},
        {"a\xa0", "a no-break space (U+00A0)"},
        {"a\xe2\x80\x8b", "an invisible character (U+200B)"},
        {"a\xe2\x80\x93", "a typographic dash \xe2\x80\x93 (U+2013)"},
        {"a`", "a backtick ` (U+0060)"},
        {"a\xef\xbb\xbf", "a byte order mark (U+FEFF)"},
    };
    for (const auto& each : cases) {
        const auto found = find_odd_character(each.text);
        REQUIRE(found);
        CHECK(found->at == 1);
        CHECK(found->length == each.text.size() - 1);
        CHECK(found->name == each.name);
    }
}

TEST_CASE("Non-ASCII letters are not reported as typographic characters")
{
    CHECK_FALSE(find_odd_character("M\xc3\xbcller, \xe6\x9d\xb1\xe4\xba\xac, \xf0\x9f\x90\x98"));
    CHECK_FALSE(find_odd_character("M\xfcller"));
    CHECK_FALSE(find_odd_character("a-b 'c' \"d\""));
    CHECK_FALSE(find_odd_character(""));
}

TEST_CASE("Typographic characters are replaced with their ASCII equivalents")
{
    CHECK(with_plain_characters("port\xc2\xa0= \xe2\x80\x98"
                                "1\xe2\x80\x99\xe2\x80\x8b") == "port = '1'");
    CHECK(with_plain_characters("\x93x\x94 \x96 y") == "'x' - y");
}

TEST_CASE("Only whole characters of UTF-8 have a length")
{
    CHECK(utf8_length("a") == 1);
    CHECK(utf8_length("\xc3\xbc") == 2);
    CHECK(utf8_length("\xf0\x9f\x90\x98") == 4);
    for (const char* bad : {"", "\xc3", "\xc3(", "\xbc", "\xc0\x80", "\xe0\x80\x80", "\xed\xa0\x80",
                            "\xf4\x90\x80\x80", "\xff"}) {
        CHECK(utf8_length(bad) == 0);
    }
}
