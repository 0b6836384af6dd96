#include "config/auth/pcp_conf.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <sys/stat.h>
#include <vector>

using namespace pgtorii::config;
using namespace std::string_literals;

namespace {

constexpr std::string_view hash = "e8a48653851e28c69d0506508fb27fc5";  // of "postgres"

std::vector<std::string_view> hashes(const pcp_users_outcome& in, std::string_view user)
{
    return in.users.hashes_of(user);
}

}  // namespace

TEST_CASE("Users of PCP are read as Pgpool-II reads them")
{
    const auto in = load_pcp_conf_text("f", "# USERID:MD5PASSWD\n\npostgres:" + std::string(hash) +
                                                "\nann:" + std::string(32, 'a') +
                                                "\npostgres:" + std::string(32, 'b') + "\n");
    CHECK(in.diagnostics.empty());
    CHECK(hashes(in, "postgres") ==
          std::vector<std::string_view>{hash, "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"});
    CHECK(hashes(in, "Ann").empty());
    CHECK(in.users.all().size() == 3);
}

TEST_CASE("Users of PCP are read however an editor has saved the file")
{
    const auto line = "postgres:" + std::string(hash);
    for (const auto& text :
         {"\xef\xbb\xbf" + line, line + "\r\n", "# x\r" + line + "\r", " " + line + " \t\n",
          line + "\xc2\xa0\n", "postgres: E8A48653851E28C69D0506508FB27FC5\n"s}) {
        INFO(text);
        const auto in = load_pcp_conf_text("f", text);
        CHECK(in.diagnostics.empty());
        CHECK(hashes(in, "postgres") == std::vector{hash});
    }
    CHECK(load_pcp_conf_text("f", "\xff\xfep\0"s).has_errors());
    CHECK(load_pcp_conf_text("f", "j\xf6rg:" + std::string(hash)).diagnostics.size() == 1);
}

TEST_CASE("An invalid line of pcp.conf is reported without its password")
{
    for (const auto& line : {"postgres:secret"s, "postgres:md5" + std::string(hash), "postgres"s,
                             ":" + std::string(hash), "postgres:" + std::string(31, 'a')}) {
        INFO(line);
        const auto in = load_pcp_conf_text("f", "\n" + line + "\nann:" + std::string(hash));
        REQUIRE(in.diagnostics.size() == 1);
        const auto message = to_text(in.diagnostics[0]);
        CHECK(message.starts_with("f:2: warning: "));
        CHECK(message.find("passwd --pcp") != std::string::npos);
        CHECK(message.find("secret") == std::string::npos);
        CHECK(hashes(in, "postgres").empty());
        CHECK(hashes(in, "ann").size() == 1);
    }
}

TEST_CASE("pcp.conf is read from disk, with a warning if it is world-readable")
{
    const pgtorii::test::temporary_directory directory;
    const auto path = (directory / "pcp.conf").string();
    CHECK(load_pcp_conf(path).has_errors());
    CHECK(load_pcp_conf(path).failure == ENOENT);
    pgtorii::test::write_file(path, "postgres:" + std::string(hash) + "\n");
    ::chmod(path.c_str(), 0640);
    CHECK(load_pcp_conf(path).diagnostics.empty());
    ::chmod(path.c_str(), 0644);
    CHECK(load_pcp_conf(path).diagnostics.size() == 1);
    CHECK_FALSE(load_pcp_conf(path).has_errors());
}
