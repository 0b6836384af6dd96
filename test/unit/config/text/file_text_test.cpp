#include "config/text/file_text.hpp"

#include "config/load/load.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <vector>

using namespace pgtorii::config;

namespace {

std::vector<std::string> lines_of(std::string_view bytes)
{
    file_text text(bytes);
    std::vector<std::string> lines;
    while (const auto line = text.next_line()) lines.emplace_back(*line);
    return lines;
}

std::string in_utf16(std::string_view text, bool is_big_endian)
{
    std::string made;
    for (const char c : text) {
        if (is_big_endian) made += '\0';
        made += c;
        if (!is_big_endian) made += '\0';
    }
    return made;
}

}  // namespace

TEST_CASE("The lines of a file are the same however an editor has saved it")
{
    const std::vector<std::string> two{"a", "b"};
    CHECK(lines_of("a\nb") == two);
    CHECK(lines_of("a\nb\n") == two);
    CHECK(lines_of("\xef\xbb\xbf\xef\xbb\xbf"
                   "a\nb") == two);  // two byte order marks
    CHECK(file_text("\xef\xbb\xbf%PDF-1.4").refusal());
    CHECK(lines_of("a\r\nb\r\n") == two);
    CHECK(lines_of("a\rb\r") == two);
    CHECK(lines_of("\xef\xbb\xbf"
                   "a\nb") == two);
    CHECK(lines_of("a\r\nb\r\n\x1a") == two);
    CHECK(lines_of("a\n\nb") == std::vector<std::string>{"a", "", "b"});
    CHECK(lines_of("a\rb\n") == std::vector<std::string>{"a\rb"});
    CHECK(lines_of("").empty());
    CHECK(lines_of("\xef\xbb\xbf").empty());
}

TEST_CASE("A file that is not plain text is refused in one diagnostic that names its format")
{
    const std::string text = "# pgpool\nport = 5555\nmax_pool = 3\n";
    for (const auto& bytes : {"\xff\xfe" + in_utf16(text, false), "\xfe\xff" + in_utf16(text, true),
                              in_utf16(text, false), in_utf16(text, true)}) {
        const auto outcome = load_text("f", bytes);
        REQUIRE(outcome.diagnostics.size() == 1);
        CHECK(to_text(outcome.diagnostics[0]) ==
              "f: error: the file is in UTF-16; hint: Save the file as UTF-8.");
    }
    CHECK(file_text("\x1f\x8b\x08").refusal()->message == "the file is compressed (gzip)");
    CHECK(file_text("<!DOCTYPE html>").refusal()->message == "the file is a web page");
    CHECK(file_text("{\\rtf1\\ansi").refusal());
    CHECK(lines_of("PK\x03\x04 x\n").empty());
}

TEST_CASE("Zero bytes alone do not mark a file as UTF-16")
{
    CHECK_FALSE(file_text(std::string_view("port = 5555\n\0", 13)).refusal());
    CHECK_FALSE(file_text("").refusal());
    CHECK_FALSE(file_text(std::string_view("\0\0\0\0\0\0\0\0\0\0", 10)).refusal());
}
