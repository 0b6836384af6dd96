#include "config/pgbouncer/pgbouncer_files.hpp"

#include "test/unit/config/memory_files.hpp"

#include <catch2/catch.hpp>

#include <random>

using namespace pgtorii::config;
using pgtorii::test::memory_files;
using namespace std::string_literals;

namespace {

ini_file read_ini_text(const std::string& text, std::map<std::string, std::string> files = {})
{
    files["/etc/b.ini"] = text;
    return read_ini("/etc/b.ini", memory_files(std::move(files)));
}

/// Returns the entries as "section/name=value;", or the diagnostics if there are any.
std::string parse_summary(const ini_file& file)
{
    std::string text;
    for (const auto& each : file.diagnostics) text += to_text(each) + "\n";
    if (!text.empty()) return text;
    for (const auto& each : file.entries)
        text += each.section + "/" + each.name + "=" + each.value + ";";
    return text;
}

std::string parse_summary(std::string_view connection_string)
{
    const auto options = parse_connection_string(connection_string);
    if (!options) return "none";
    std::string text;
    for (const auto& each : *options) text += each.name + "=" + each.value + ";";
    return text;
}

}  // namespace

TEST_CASE("A pgbouncer.ini is read as PgBouncer reads it")
{
    CHECK(
        parse_summary(read_ini_text("; a\n# b\n\n [databases]\n app = host=db1 ; no comment \n*=\n"
                                    "[pgbouncer] listen_port=6432\r\n")) ==
        "databases/app=host=db1 ; no comment;databases/*=;pgbouncer/listen_port=6432;");
    CHECK(parse_summary(
              read_ini_text("[databases]\n'my app' = dbname=x\n\"it\"\"s\"=\nmy-app.1=\n")) ==
          "databases/my app=dbname=x;databases/it\"s=;databases/my-app.1=;");
    CHECK(read_ini_text("[a]\nx=1\n\ny=2").entries[1].line == 4);
}

TEST_CASE("A file that pgbouncer.ini includes continues the current section")
{
    const auto file = read_ini_text("[databases]\n%include more.ini\nb=\n",
                                    {{"/etc/more.ini", "a=\n[users]\nc=\n"}});
    CHECK(parse_summary(file) == "databases/a=;users/c=;users/b=;");
    CHECK(file.entries[1].file == "/etc/more.ini");
    CHECK(parse_summary(read_ini_text("%include /x\n"))
              .starts_with("/etc/b.ini:1: error: could not read \"/x\""));
    CHECK(parse_summary(read_ini_text("%include b.ini\n")).find("too many included files") !=
          std::string::npos);
}

TEST_CASE("A line that PgBouncer refuses is an error without its text")
{
    for (const auto* text : {"secret\n", "a b=secret\n", "'a=secret\n", "[a\n",
                             "[a]\nx=\x01secret\n", "a=secret\n", "%includesecret\n"}) {
        const auto file = read_ini_text(text);
        INFO(text);
        CHECK(file.has_errors());
        CHECK(parse_summary(file).find("secret") == std::string::npos);
    }
    CHECK(read_ini_text("\xff\xfe[\0a\0"s).has_errors());
}

TEST_CASE("A connection string is read as PgBouncer reads it")
{
    CHECK(parse_summary("").empty());
    CHECK(parse_summary(" host=a,b  port = 5 ") == "host=a,b;port=5;");
    CHECK(parse_summary("password='it''s a' user=x") == "password=it's a;user=x;");
    for (const auto* wrong : {"host", "=a", "a='b", "a b=c"}) CHECK(parse_summary(wrong) == "none");
}

TEST_CASE("Secrets of userlist.txt become those of pool_passwd")
{
    const std::string hash = "md5" + std::string(32, 'a');
    const auto list =
        read_userlist("u", "; none\n\"alice\" \"it\"\"s\" more\n\"b\"\"ob\"\t\"" + hash +
                               "\"\n\"carol\" \"SCRAM-SHA-256$4096:a$b:c\"\n\"dave\" \"\"\n"
                               "\"eve\" \"AESx\"\n");
    CHECK(list.diagnostics.empty());
    CHECK(list.names.size() == 5);
    CHECK(updated_pool_passwd({}, list.entries) ==
          "alice:TEXTit\"s\nb\"ob:" + hash +
              "\ncarol:SCRAM-SHA-256$4096\\:a$b\\:c\neve:TEXTAESx\n");
    const auto bad = read_userlist("u", "alice secret\n\"a\n\"a\" secret\n\"\" \"secret\"\n" +
                                            ("\"a\" \"" + std::string(5'000, 'x') + "\"\n"));
    CHECK(bad.entries.empty());
    CHECK(bad.diagnostics.size() == 5);
    for (const auto& each : bad.diagnostics)
        CHECK(to_text(each).find("alice") == std::string::npos);
}

TEST_CASE("A password in userlist.txt may be as long as in PgBouncer")
{
    CHECK(read_userlist("u", "\"a\" \"" + std::string(2'047, 'x') + "\"\n").entries.size() == 1);
    CHECK(read_userlist("u", "\"a\" \"" + std::string(2'048, 'x') + "\"\n").entries.empty());
}

TEST_CASE("The parsers of PgBouncer's files survive random bytes")
{
    std::mt19937 random(7);
    constexpr std::string_view likely = "[]='\" \n;#%*ab=1\0\r\t\\\xff$:";
    for (int round = 0; round < 3'000; ++round) {
        std::string text = round % 2 == 0 ? "[databases]\n" : "";
        const auto size = random() % 60;
        for (std::size_t i = 0; i < size; ++i) text += likely[random() % likely.size()];
        CHECK(read_ini_text(text).diagnostics.size() <= 101);
        parse_connection_string(text);
        CHECK(read_userlist("u", text).diagnostics.size() <= 100);
    }
}
