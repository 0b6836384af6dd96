#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

/// Whether the commands of pgpool.conf can be run.
namespace pgtorii::admin::check {

/// A command of the configuration. Views into the settings.
struct command {
    std::string_view parameter;
    std::string_view text;
};

/// All that pgtorii runs itself and that are set.
std::vector<command> commands_of(const config::settings& values);

/// The program that a shell would run first. Nullopt: it is the shell's own word, or only the shell
/// knows.
std::optional<std::string> program_of(std::string_view text);

/// Whether this shell text starts PostgreSQL on this host, with pg_ctl or pg_ctlcluster.
bool starts_local_server(std::string_view text);

enum class program_fault : std::uint8_t {
    none,
    unknown,         ///< No directory of PATH has it.
    absent,          ///< No such file.
    relative,        ///< It depends on the directory in which pgtorii was started.
    directory,       ///< It is one.
    not_executable,  ///< For this user.
    not_readable,    ///< For this user. An interpreter must read its script.
    unreachable,     ///< He may not enter a directory on the way: `where`.
    no_interpreter,  ///< Its first line names `where`, which is not there.
    windows_lines,   ///< Its first line ends with a carriage return.
};

struct program_facts {
    program_fault fault = program_fault::none;
    std::string where;  ///< What is at fault.
};

/// What the kernel allows a process, besides access to files.
struct privileges {
    bool has_net_admin = false;  ///< CAP_NET_ADMIN
    bool has_net_raw = false;    ///< CAP_NET_RAW
    bool can_gain = true;   ///< False under no_new_privs: sudo and file capabilities don't work.
    bool can_ping = false;  ///< net.ipv4.ping_group_range has one of its groups.
};

/// The operating system's user that runs pgtorii.
struct runner {
    std::string name;
    uid_t user = 0;
    std::vector<gid_t> groups;
    bool is_self = true;  ///< Then the kernel is asked, else the modes of files.
    privileges rights{};
    bool is_running = false;  ///< The process of the pid file.
};

/// Whether systemd runs, and its unit is installed under the same prefix as this program.
bool has_service();

/// That of the process whose id is in `pid_file`, else this one's. If no pgtorii is running and
/// the service is installed, the capabilities of the service are assumed.
runner find_runner(const std::filesystem::path& pid_file);

/// Looks at a program as program_of() gives it.
program_facts look_at_program(const std::string& program, const runner& who);

/// Returns the finding for a program, or nullopt if it can be run.
std::optional<config::diagnostic> check_program(const std::string& file, std::string_view parameter,
                                                const program_facts& told, const runner& who);

/// Checks the first program of one command. Returns nullopt if no fault is found.
std::optional<config::diagnostic> check_command(const std::string& file, const command& what,
                                                const runner& who);

/// Checks all commands of commands_of().
std::vector<config::diagnostic> check_commands(const configuration& of, const runner& who);

}  // namespace pgtorii::admin::check
