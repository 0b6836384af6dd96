#include "admin/check/check_commands.hpp"
#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <sys/stat.h>

using namespace pgtorii;
using namespace pgtorii::admin::check;
using namespace pgtorii::test;
namespace fs = std::filesystem;

namespace {

/// A user other than the one that runs the test, so that file permissions apply even under root.
const process_user other_user{
    .name = "joe", .user = 4'000'000, .groups = {4'000'000}, .is_self = false};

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

TEST_CASE("Only commands that are set are checked")
{
    config::settings values;
    CHECK(commands_of(values).empty());
    values.fence_command = "/bin/fence";
    REQUIRE(commands_of(values).size() == 1);
    CHECK(commands_of(values)[0].parameter == "fence_command");
}

TEST_CASE("The reason why a program cannot be run is identified")
{
    const temporary_directory temp_dir;
    REQUIRE(::chmod(temp_dir.path().c_str(), 0755) == 0);
    const auto fault_of = [](const fs::path& path) {
        return inspect_program(path, other_user).fault;
    };
    make_program(temp_dir / "good", "#!/bin/sh\n");
    CHECK(fault_of(temp_dir / "good") == program_fault::none);
    CHECK(fault_of("sh") == program_fault::none);
    CHECK(fault_of("no-such-program") == program_fault::unknown);
    CHECK(fault_of("./good") == program_fault::relative);
    CHECK(fault_of(temp_dir / "none") == program_fault::absent);
    CHECK(fault_of(temp_dir.path()) == program_fault::directory);
    make_program(temp_dir / "plain", "#!/bin/sh\n", 0644);
    CHECK(fault_of(temp_dir / "plain") == program_fault::not_executable);
    make_program(temp_dir / "mine", "#!/bin/sh\n", 0700);
    CHECK(fault_of(temp_dir / "mine") == program_fault::not_executable);
    make_program(temp_dir / "old", "#!/bin/no-such-shell -e\n");
    CHECK(fault_of(temp_dir / "old") == program_fault::no_interpreter);
    make_program(temp_dir / "dos", "#!/bin/sh\r\n");
    CHECK(fault_of(temp_dir / "dos") == program_fault::crlf_line_ending);
    fs::create_directory(temp_dir / "closed");
    make_program(temp_dir / "closed" / "run", "#!/bin/sh\n");
    REQUIRE(::chmod((temp_dir / "closed").c_str(), 0700) == 0);
    const auto hidden = inspect_program(temp_dir / "closed" / "run", other_user);
    CHECK(hidden.fault == program_fault::unreachable);
    CHECK(hidden.faulty_path == temp_dir / "closed");
}

TEST_CASE("A program's fault is reported with the command that fixes it")
{
    const auto finding =
        check_program("pgpool.conf", "failover_command",
                      {program_fault::not_executable, "/etc/failover.sh"}, other_user);
    REQUIRE(finding);
    CHECK(to_text(*finding) ==
          "pgpool.conf: error: failover_command cannot be run: /etc/failover.sh is "
          "not executable by user joe; hint: Run chmod +x /etc/failover.sh");
    CHECK_FALSE(check_program("pgpool.conf", "failover_command", {}, other_user));
}
