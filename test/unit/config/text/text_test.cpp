#include "config/text/text.hpp"

#include "config/text/odd_character.hpp"
#include "config/text/secret.hpp"

#include <catch2/catch.hpp>

#include <random>

using namespace pgtorii::config;

TEST_CASE("A JSON string is valid UTF-8 on one line, whatever its bytes are")
{
    CHECK(json_quoted("") == "\"\"");
    CHECK(json_quoted("say \"a\\b\"") == R"("say \"a\\b\"")");
    CHECK(json_quoted("a\nb\tc\r\x1b[31m\x7f") == R"("a\u000ab\u0009c\u000d\u001b[31m\u007f")");
    CHECK(json_quoted({"a\0b", 3}) == R"("a\u0000b")");
    CHECK(json_quoted("\xc2\x9b\xc2\x85") == R"("\u009b\u0085")");
    CHECK(json_quoted("\xe2\x80\xa8\xe2\x80\xa9") == R"("\u2028\u2029")");
    CHECK(json_quoted("h\xc3\xa9 \xe6\x97\xa5 \xf0\x9f\x90\x98") ==
          "\"h\xc3\xa9 \xe6\x97\xa5 \xf0\x9f\x90\x98\"");
    // Only the invalid UTF-8 byte is replaced, not the characters around it.
    CHECK(json_quoted("\xc3\xa9\xff\xc3\xa9") == "\"\xc3\xa9\\ufffd\xc3\xa9\"");
    CHECK(json_quoted("cut \xe6\x97") == R"("cut \ufffd\ufffd")");
    CHECK(json_quoted("\xed\xa0\x80\xc0\xaf") == R"("\ufffd\ufffd\ufffd\ufffd\ufffd")");

    std::mt19937 random{1};
    for (int i = 0; i < 2000; ++i) {
        std::string text;
        for (int length = 20; length > 0; --length) text += static_cast<char>(random());
        const auto made = json_quoted(text);
        REQUIRE(is_utf8(made));
        REQUIRE(printable(made) == made);
    }
}

TEST_CASE("Passwords in connection strings, URLs and commands become stars")
{
    CHECK(without_passwords("host=a password=geheim user=b") == "host=a password=***** user=b");
    CHECK(without_passwords("PGPASSWORD='ge heim' psql -c 'x'") == "PGPASSWORD=***** psql -c 'x'");
    CHECK(without_passwords("psql \"host=a password=geheim\" -c x") ==
          "psql \"host=a password=*****\" -c x");
    CHECK(without_passwords("psql \"password='ge heim' host=a\"") ==
          "psql \"password=***** host=a\"");
    CHECK(without_passwords("ldapbindpasswd=\"ge heim") == "ldapbindpasswd=*****");
    CHECK(without_passwords("at postgresql://joe:ge@heim@db:5432/x?a=b") ==
          "at postgresql://joe:*****@db:5432/x?a=b");
    for (const auto* plain : {"", "password authentication failed for user \"joe\"",
                              "listening on http://host:80/x", "ldap://h/dc=x@y", "a=b"})
        CHECK(without_passwords(plain) == plain);
}
