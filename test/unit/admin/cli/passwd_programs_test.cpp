#include "admin/cli/passwd_programs.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <sstream>

using namespace pgtorii;
using namespace pgtorii::test;

namespace {

struct program_outcome {
    int code = 0;
    std::string out;
    std::string terminal;
};

program_outcome run_program(decltype(admin::run_pg_md5)& program,
                            const std::vector<std::string>& arguments,
                            const std::string& typed = "")
{
    program_outcome made;
    std::ostringstream out;
    std::ostringstream terminal;
    const admin::secret_prompt ask = [&](std::string_view) {
        return typed.empty() ? std::optional<config::secret>{}
                             : std::optional{config::secret{typed}};
    };
    made.code = program(arguments, {}, ask, out, terminal);
    made.out = out.str();
    made.terminal = terminal.str();
    return made;
}

}  // namespace

TEST_CASE("pg_md5 and pg_enc print the output that scripts expect")
{
    CHECK(run_program(admin::run_pg_md5, {"secret"}).out == "5ebe2294ecd0e0f08eab7690d2a6ee69\n");
    CHECK(run_program(admin::run_pg_md5, {"-p"}, "secret").out ==
          "5ebe2294ecd0e0f08eab7690d2a6ee69\n");
    CHECK(run_program(admin::run_pg_enc, {"-K", "key", "secret"}).out ==
          "\nc6l7kf+GIqkgqMNiHP6HaA==\npool_passwd string: AESc6l7kf+GIqkgqMNiHP6HaA==\n");
    CHECK(run_program(admin::run_pg_enc, {"-K", "key"}, "secret").code == 0);
    CHECK(run_program(admin::run_pg_enc, {"--help"}).out.find("--enc-key") != std::string::npos);
}

TEST_CASE("pg_md5 and pg_enc take pairs from a file and put them into pool_passwd")
{
    const temporary_directory directory;
    const auto conf = (directory / "pgpool.conf").string();
    const auto pairs = (directory / "pairs").string();
    write_file(conf, "pool_passwd = 'passwords'\n");
    write_file(pairs, "x:secret\n\n:no\n");
    const auto listed = run_program(admin::run_pg_md5, {"-i", pairs});
    CHECK(listed.out == "trying to read username:password pairs from file " + pairs +
                            "\nLINE#01: USER: <x>\n5ebe2294ecd0e0f08eab7690d2a6ee69\n"
                            "LINE#02: BLANK LINE\nLINE#03: Invalid username:password pair\n");
    CHECK(run_program(admin::run_pg_md5, {"-m", "-f", conf, "-i", pairs}).code == 0);
    CHECK(read_file(directory / "passwords") == "x:md5ac2b10d9871b8fe9d086b7652279ff79\n");
    CHECK(run_program(admin::run_pg_enc, {"-m", "-f", conf, "-K", "key", "-i", pairs}).terminal ==
          "LINE#03: invalid username:password pair\n");
    CHECK(read_file(directory / "passwords") == "x:AESc6l7kf+GIqkgqMNiHP6HaA==\n");
}

TEST_CASE("pg_md5 and pg_enc reject invalid arguments")
{
    for (const auto& wrong : std::vector<std::vector<std::string>>{
             {}, {"my", "password"}, {"-p"}, {""}, {"-K", "key", "secret"}, {"--update-pass", "x"}})
        CHECK(run_program(admin::run_pg_md5, wrong).code == 1);
    for (const auto& wrong : std::vector<std::vector<std::string>>{
             {"secret"}, {"-K", "key"}, {"-P", "secret"}, {"-K", "key", "--md5auth", "x"}})
        CHECK(run_program(admin::run_pg_enc, wrong).code == 1);
}
