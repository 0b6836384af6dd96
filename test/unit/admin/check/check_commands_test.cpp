#include "admin/check/check_commands.hpp"
#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <sys/stat.h>

using namespace pgtorii;
using namespace pgtorii::admin::check;
using namespace pgtorii::test;
namespace fs = std::filesystem;

namespace {

/// Another user than the one that runs the test, so that modes of files count for root, too.
const runner stranger{.name = "joe", .user = 4'000'000, .groups = {4'000'000}, .is_self = false};

void make_program(const fs::path& path, const std::string& text, mode_t mode = 0755)
{
    write_file(path, text);
    REQUIRE(::chmod(path.c_str(), mode) == 0);
}

}  // namespace

TEST_CASE("The program of a shell command is its first word")
{
    CHECK(program_of("/etc/failover.sh %d %h") == "/etc/failover.sh");
    CHECK(program_of("  A=1 B='x y' /bin/run; true") == "/bin/run");
    CHECK(program_of("exec '/my scripts/run' x") == "/my scripts/run");
    CHECK(program_of("/bin/run>/dev/null") == "/bin/run");
    for (const auto* each : {"", "  ", "$HOME/run", "~/run", "`which run`", "if true; then run; fi",
                             "(run)", "test -f x", "/bin/%d", "\"$x\" y"})
        CHECK_FALSE(program_of(each));
}

TEST_CASE("Only commands that are set are looked at")
{
    config::settings values;
    CHECK(commands_of(values).empty());
    values.fence_command = "/bin/fence";
    REQUIRE(commands_of(values).size() == 1);
    CHECK(commands_of(values)[0].parameter == "fence_command");
}

TEST_CASE("Why a program cannot be run")
{
    const temporary_directory here;
    REQUIRE(::chmod(here.path().c_str(), 0755) == 0);
    const auto fault_of = [](const fs::path& path) {
        return look_at_program(path, stranger).fault;
    };
    make_program(here / "good", "#!/bin/sh\n");
    CHECK(fault_of(here / "good") == program_fault::none);
    CHECK(fault_of("sh") == program_fault::none);
    CHECK(fault_of("no-such-program") == program_fault::unknown);
    CHECK(fault_of("./good") == program_fault::relative);
    CHECK(fault_of(here / "none") == program_fault::absent);
    CHECK(fault_of(here.path()) == program_fault::directory);
    make_program(here / "plain", "#!/bin/sh\n", 0644);
    CHECK(fault_of(here / "plain") == program_fault::not_executable);
    make_program(here / "mine", "#!/bin/sh\n", 0700);
    CHECK(fault_of(here / "mine") == program_fault::not_executable);
    make_program(here / "old", "#!/bin/no-such-shell -e\n");
    CHECK(fault_of(here / "old") == program_fault::no_interpreter);
    make_program(here / "dos", "#!/bin/sh\r\n");
    CHECK(fault_of(here / "dos") == program_fault::windows_lines);
    fs::create_directory(here / "closed");
    make_program(here / "closed" / "run", "#!/bin/sh\n");
    REQUIRE(::chmod((here / "closed").c_str(), 0700) == 0);
    const auto hidden = look_at_program(here / "closed" / "run", stranger);
    CHECK(hidden.fault == program_fault::unreachable);
    CHECK(hidden.where == here / "closed");
}

TEST_CASE("A fault is told with the command that mends it")
{
    const auto told = check_program("pgpool.conf", "failover_command",
                                    {program_fault::not_executable, "/etc/failover.sh"}, stranger);
    REQUIRE(told);
    CHECK(to_text(*told) ==
          "pgpool.conf: error: failover_command cannot be run: /etc/failover.sh is "
          "not executable by user joe; hint: Run chmod +x /etc/failover.sh");
    CHECK_FALSE(check_program("pgpool.conf", "failover_command", {}, stranger));
}
