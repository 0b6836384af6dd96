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

/// Checks whether the shell commands in pgpool.conf can be run.
namespace pgtorii::admin::check {

/// A shell command in the configuration. `text` points into the settings.
struct command {
    std::string_view parameter;
    std::string_view text;
};

/// Returns the configured commands that pgtorii runs itself, except those of the watchdog.
std::vector<command> commands_of(const config::settings& values);

/// Returns the first program that a shell would run for `text`. Returns nullopt for a shell builtin
/// or keyword, and for a word that the shell would expand.
std::optional<std::string> program_of(std::string_view text);

/// Whether this shell text starts PostgreSQL on this host, with pg_ctl or pg_ctlcluster.
bool starts_local_server(std::string_view text);

enum class program_fault : std::uint8_t {
    none,
    unknown,           ///< The program was not found in PATH.
    absent,            ///< The file does not exist.
    relative,          ///< The path depends on pgtorii's working directory.
    directory,         ///< The path names a directory.
    not_executable,    ///< The user lacks execute permission.
    not_readable,      ///< The user lacks read permission, which a script requires.
    unreachable,       ///< The user lacks search permission on a parent directory.
    no_interpreter,    ///< The interpreter in the #! line does not exist.
    crlf_line_ending,  ///< The #! line ends with a carriage return.
};

struct program_facts {
    program_fault fault = program_fault::none;
    /// The path of the program, directory or interpreter that causes the fault.
    std::string faulty_path;
};

/// The privileges of a process, other than file access.
struct privileges {
    bool has_net_admin = false;  ///< CAP_NET_ADMIN
    bool has_net_raw = false;    ///< CAP_NET_RAW
    bool can_gain_privileges =
        true;               ///< False under no_new_privs: sudo and file capabilities don't work.
    bool can_ping = false;  ///< net.ipv4.ping_group_range includes a group of the process.
};

/// The operating system user that runs pgtorii.
struct process_user {
    std::string name;
    uid_t user = 0;
    std::vector<gid_t> groups;
    /// This process runs as that user, so faccessat() can test permissions. Otherwise they are
    /// derived from file modes.
    bool is_self = true;
    privileges rights{};
    bool is_running = false;  ///< The process named in the PID file exists.
};

/// Returns true if systemd is running and pgtorii.service is installed under this program's prefix.
bool has_systemd_service();

/// Returns the user of the process `running`, or else that of this process. If no pgtorii
/// is running and the service is installed, the capabilities of the service are assumed.
process_user find_process_user(std::optional<pid_t> running);

/// Checks whether the user can run `program`, which is a path or a name to search in PATH.
program_facts inspect_program(const std::string& program, const process_user& account);

/// Returns the error or warning that explains `facts.fault`, or nullopt if the program can be run.
std::optional<config::diagnostic> check_program(const std::string& file, std::string_view parameter,
                                                const program_facts& facts,
                                                const process_user& account);

/// Checks the first program of one command. Returns nullopt if no fault is found.
std::optional<config::diagnostic> check_command(const std::string& file, const command& what,
                                                const process_user& account);

/// Checks that the first program of each command in commands_of() can be run, and warns if a
/// command starts PostgreSQL on this host.
std::vector<config::diagnostic> check_commands(const configuration& conf,
                                               const process_user& account);

}  // namespace pgtorii::admin::check
