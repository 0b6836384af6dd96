#include "admin/check/check_commands.hpp"

#include "admin/check/check_findings.hpp"
#include "config/text/text.hpp"
#include "core/base/absent_file.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fcntl.h>
#include <fstream>
#include <linux/capability.h>
#include <pwd.h>
#include <sstream>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace pgtorii::admin::check {

namespace {

using config::severity;
namespace fs = std::filesystem;

/// Shell builtins and keywords, which need no executable file.
constexpr std::array<std::string_view, 36> shell_builtins{
    "!",    "(",      ".",    ":",      "[",      "alias",  "break", "case", "cd",
    "do",   "echo",   "eval", "exec",   "exit",   "export", "false", "for",  "if",
    "kill", "printf", "pwd",  "read",   "return", "set",    "shift", "test", "times",
    "trap", "true",   "type", "ulimit", "umask",  "unset",  "until", "wait", "while"};

bool is_assignment(std::string_view word)
{
    const auto name = word.substr(0, word.find('='));
    return name.size() < word.size() && !name.empty() &&
           std::ranges::all_of(
               name,
               [](char each) {
                   return each == '_' || (each >= '0' && each <= '9') ||
                          (each >= 'a' && each <= 'z') || (each >= 'A' && each <= 'Z');
               });
}

/// A word of a shell command, and how many bytes of the command it takes.
struct shell_text {
    std::string word;
    std::size_t size = 0;
};

/// Returns the first word without its quotes, or nullopt if the shell would expand it.
std::optional<shell_text> first_word(std::string_view text)
{
    shell_text read;
    char quote = '\0';
    for (; read.size < text.size(); ++read.size) {
        const char each = text[read.size];
        const bool ends =
            quote == '\0' && std::string_view{" \t\n;&|<>()"}.find(each) != std::string_view::npos;
        if (ends) break;
        if (quote == '\0' && (each == '\'' || each == '"')) {
            quote = each;
        } else if (quote != '\0' && each == quote) {
            quote = '\0';
        } else if (quote != '\'' &&
                   std::string_view{"$`\\%*?~#{}"}.find(each) != std::string_view::npos) {
            return std::nullopt;
        } else {
            read.word += each;
        }
    }
    return read;
}

/// Returns true if the user has the permission R_OK or X_OK. These constants equal the mode bits
/// for "others".
bool can_access(const fs::path& path, const process_user& account, int mode)
{
    if (account.is_self) return ::faccessat(AT_FDCWD, path.c_str(), mode, AT_EACCESS) == 0;
    struct stat found{};
    // This process cannot inspect the file, so assume that the user has access.
    if (::stat(path.c_str(), &found) != 0) return true;
    if (account.user == 0)
        return mode == R_OK || S_ISDIR(found.st_mode) || (found.st_mode & 0111) != 0;
    const auto bit = static_cast<mode_t>(mode);
    if (found.st_uid == account.user) return (found.st_mode & (bit << 6U)) != 0;
    const bool is_group_member = std::ranges::contains(account.groups, found.st_gid);
    return (found.st_mode & (is_group_member ? bit << 3U : bit)) != 0;
}

program_facts inspect_shebang(const fs::path& path)
{
    constexpr std::size_t line_max = 256;  // the kernel's limit for a #! line
    std::string line(line_max, '\0');
    std::ifstream file{path, std::ios::binary};
    file.read(line.data(), static_cast<std::streamsize>(line.size()));
    line.resize(static_cast<std::size_t>(file.gcount()));
    if (!line.starts_with("#!")) return {};
    line = line.substr(2, line.find('\n') - 2);
    if (line.ends_with('\r')) return {program_fault::crlf_line_ending, path};
    const auto trimmed = config::trimmed(line);
    const std::string interpreter{trimmed.substr(0, trimmed.find_first_of(" \t"))};
    if (interpreter.starts_with('/') && is_absent_file(interpreter))
        return {program_fault::no_interpreter, interpreter};
    return {};
}

program_facts inspect_path(const fs::path& path, const process_user& account)
{
    fs::path ancestor;
    for (const auto& part : path.parent_path()) {
        ancestor /= part;
        std::error_code failure;
        if (fs::is_directory(ancestor, failure) && !can_access(ancestor, account, X_OK))
            return {program_fault::unreachable, ancestor};
    }
    std::error_code failure;
    const auto what = fs::status(path, failure).type();
    if (what == fs::file_type::not_found) return {program_fault::absent, path};
    if (what == fs::file_type::directory) return {program_fault::directory, path};
    if (!can_access(path, account, X_OK)) return {program_fault::not_executable, path};
    // A setuid program is not a script and need not be readable; sudo on RHEL is not.
    const bool is_setuid =
        (fs::status(path, failure).permissions() & fs::perms::set_uid) != fs::perms::none;
    if (!is_setuid && !can_access(path, account, R_OK)) return {program_fault::not_readable, path};
    return inspect_shebang(path);
}

/// Returns the numbers in a line of /proc/PID/status, such as "Uid:\t0\t0\t0\t0" (real, effective,
/// saved and file system ID).
std::vector<unsigned> status_numbers(const std::string& status, std::string_view name)
{
    const auto begin = status.find(fmt::format("\n{}:", name));
    if (begin == std::string::npos) return {};
    std::istringstream line{status.substr(begin + 1, status.find('\n', begin + 1) - begin - 1)};
    std::string skipped;
    line >> skipped;
    std::vector<unsigned> found;
    for (unsigned each = 0; line >> each;) found.push_back(each);
    return found;
}

/// Returns /proc/PID/status, or an empty text if there is no such process.
std::string status_of_process(pid_t pid)
{
    std::ifstream file{fmt::format("/proc/{}/status", pid)};
    std::stringstream status;
    status << file.rdbuf();
    return status.str();
}

privileges privileges_of(const std::string& status)
{
    constexpr std::string_view name = "\nCapEff:";
    const auto at = status.find(name);
    const auto capabilities =
        at == std::string::npos ? 0 : std::strtoull(&status[at + name.size()], nullptr, 16);
    unsigned first = 1;
    unsigned last = 0;
    std::ifstream{"/proc/sys/net/ipv4/ping_group_range"} >> first >> last;
    const auto may_ping = [&](unsigned group) { return group >= first && group <= last; };
    return {.has_net_admin = (capabilities & CAP_TO_MASK(CAP_NET_ADMIN)) != 0,
            .has_net_raw = (capabilities & CAP_TO_MASK(CAP_NET_RAW)) != 0,
            .can_gain_privileges = status_numbers(status, "NoNewPrivs") != std::vector{1U},
            .can_ping = std::ranges::any_of(status_numbers(status, "Gid"), may_ping) ||
                        std::ranges::any_of(status_numbers(status, "Groups"), may_ping)};
}

std::string name_of_user(uid_t id)
{
    const auto* const known = ::getpwuid(id);
    return known ? std::string{known->pw_name} : std::to_string(id);
}

/// Whether the command, or the script that it names, starts PostgreSQL on this host.
bool command_starts_server(std::string_view text)
{
    if (starts_local_server(text)) return true;
    const auto program = program_of(text);
    std::error_code failure;
    if (!program || !fs::is_regular_file(*program, failure)) return false;
    std::string script(64 * 1024, '\0');
    std::ifstream file{*program, std::ios::binary};
    file.read(script.data(), static_cast<std::streamsize>(script.size()));
    script.resize(static_cast<std::size_t>(file.gcount()));
    // Skip scripts that use ssh: only a shell could determine where their commands run.
    return script.starts_with("#!") && !script.contains("ssh") && starts_local_server(script);
}

}  // namespace

bool starts_local_server(std::string_view text)
{
    constexpr std::array<std::string_view, 6> indirect_launchers{"ssh",    "systemd-run", "kubectl",
                                                                 "docker", "podman",      "echo"};
    bool is_indirect = false;
    bool is_pg_ctl = false;
    char quote = '\0';
    while (!text.empty()) {
        const bool is_comment = quote == '\0' && text.front() == '#';
        const auto word = text.substr(0, text.find_first_of(is_comment ? "\n" : " \t\n;&|()'\""));
        const auto name = word.substr(word.rfind('/') + 1);
        if (is_pg_ctl && !is_indirect && (word == "start" || word == "restart")) return true;
        is_indirect |= std::ranges::contains(indirect_launchers, name);
        is_pg_ctl |= name == "pg_ctl" || name == "pg_ctlcluster";
        if (word.size() == text.size()) break;
        const char next = text[word.size()];
        text.remove_prefix(word.size() + 1);
        if (word.ends_with('\\')) continue;
        if (next == quote) {
            quote = '\0';
        } else if (quote == '\0' && (next == '\'' || next == '"')) {
            quote = next;
        } else if (std::string_view{"\n;&|"}.find(next) != std::string_view::npos) {
            is_pg_ctl = false;
            is_indirect = is_indirect && quote != '\0';
        }
    }
    return false;
}

bool has_systemd_service()
{
    std::error_code failure;
    const auto prefix = fs::read_symlink("/proc/self/exe", failure).parent_path().parent_path();
    return fs::exists(prefix / "lib/systemd/system/pgtorii.service", failure) &&
           fs::exists("/run/systemd/system", failure);
}

std::vector<command> commands_of(const config::settings& values)
{
    std::vector<command> found{
        {"failover_command", values.failover_command},
        {"failback_command", values.failback_command},
        {"follow_primary_command", values.follow_primary_command},
        {"fence_command", values.fence_command},
        {"restart_command", values.restart_command},
        {"replication_delay_source_cmd", values.replication_delay_source_cmd},
        {"ssl_passphrase_command", values.ssl_passphrase_command},
        {"secret_refresh_command", values.secret_refresh_command},
        {"server_password_command", values.server_password_command},
    };
    std::erase_if(found, [](const command& each) { return config::trimmed(each.text).empty(); });
    return found;
}

std::optional<std::string> program_of(std::string_view text)
{
    while (true) {
        text = config::trimmed(text);
        auto read = first_word(text);
        if (!read || read->word.empty()) return std::nullopt;
        text.remove_prefix(read->size);
        if (is_assignment(read->word) || read->word == "exec") continue;
        if (std::ranges::contains(shell_builtins, read->word)) return std::nullopt;
        return std::move(read->word);
    }
}

process_user find_process_user(std::optional<pid_t> running)
{
    const auto own = ::geteuid();
    process_user account{.name = name_of_user(own), .user = own, .groups = {}, .is_self = true};
    const auto status = running ? status_of_process(*running) : std::string{};
    if (status.empty()) {
        account.rights = privileges_of(status_of_process(::getpid()));
        if (account.rights.can_gain_privileges && has_systemd_service())
            account.rights.has_net_admin = account.rights.has_net_raw = true;
        return account;
    }
    account.rights = privileges_of(status);
    account.is_running = true;
    const auto ids = status_numbers(status, "Uid");
    const bool is_other_user = ids.size() > 1 && ids[1] != own;
    if (!is_other_user) return account;
    account = {.name = name_of_user(ids[1]),
               .user = ids[1],
               .groups = status_numbers(status, "Groups"),
               .is_self = false,
               .rights = account.rights,
               .is_running = true};
    const auto groups = status_numbers(status, "Gid");
    if (groups.size() > 1) account.groups.push_back(groups[1]);
    return account;
}

program_facts inspect_program(const std::string& program, const process_user& account)
{
    if (program.starts_with('/')) return inspect_path(program, account);
    if (program.contains('/')) return {program_fault::relative, program};
    const char* const path = std::getenv("PATH");
    for (const auto each : config::split_list(path ? path : "/usr/bin:/bin", ':')) {
        const auto candidate = fs::path{each} / program;
        std::error_code failure;
        if (fs::is_regular_file(candidate, failure) && can_access(candidate, account, X_OK))
            return {};
    }
    return {program_fault::unknown, program};
}

std::optional<config::diagnostic> check_program(const std::string& file, std::string_view parameter,
                                                const program_facts& facts,
                                                const process_user& account)
{
    const auto report = [&](std::string_view why, std::string_view hint) {
        return finding(severity::error, file, fmt::format("{} cannot be run: {}", parameter, why),
                       hint);
    };
    const auto& faulty_path = facts.faulty_path;
    const auto word = ha::shell_word(faulty_path);
    switch (facts.fault) {
    case program_fault::none: return std::nullopt;
    case program_fault::unknown:
        return report(fmt::format("program {} was not found in PATH", faulty_path),
                      "Specify the absolute path of the program, or install it.");
    case program_fault::absent:
        return report(fmt::format("file {} does not exist", faulty_path),
                      "Correct the path, or create the file.");
    case program_fault::relative:
        return finding(severity::warning, file,
                       fmt::format("{} depends on the directory in which pgtorii was started: {}",
                                   parameter, faulty_path),
                       "Specify an absolute path.");
    case program_fault::directory:
        return report(fmt::format("{} is a directory", faulty_path),
                      "Specify the path of a program.");
    case program_fault::not_executable:
        return report(fmt::format("{} is not executable by user {}", faulty_path, account.name),
                      fmt::format("Run chmod +x {}", word));
    case program_fault::not_readable:
        return finding(
            severity::warning, file,
            fmt::format("{} cannot be run if it is a script: {} is not readable by user {}",
                        parameter, faulty_path, account.name),
            "Give that user read permission.");
    case program_fault::unreachable:
        return report(fmt::format("user {} lacks search permission on directory {}", account.name,
                                  faulty_path),
                      fmt::format("Move the program, or run chmod o+x {}", word));
    case program_fault::no_interpreter:
        return report(fmt::format("interpreter {} does not exist", faulty_path),
                      "Correct the #! line of the script.");
    case program_fault::crlf_line_ending:
        return report(fmt::format("{} has Windows line endings", faulty_path),
                      fmt::format("Run sed -i 's/\\r$//' {}", word));
    }
    return std::nullopt;
}

std::optional<config::diagnostic> check_command(const std::string& file, const command& what,
                                                const process_user& account)
{
    const auto program = program_of(what.text);
    if (!program) return std::nullopt;
    if (auto issue =
            check_program(file, what.parameter, inspect_program(*program, account), account))
        return issue;
    if (account.user == 0 || account.rights.can_gain_privileges) return std::nullopt;
    const auto name = fs::path{*program}.filename().string();
    const bool can_ping = account.rights.has_net_raw || account.rights.can_ping;
    if (name != "sudo" && (name != "ping" || can_ping)) return std::nullopt;
    return finding(severity::error, file,
                   fmt::format("{} cannot be run: {} cannot gain privileges under no_new_privs",
                               what.parameter, name),
                   "Remove NoNewPrivileges, and the settings that imply it, from the service.");
}

std::vector<config::diagnostic> check_commands(const configuration& conf,
                                               const process_user& account)
{
    std::vector<config::diagnostic> found;
    for (const auto& each : commands_of(conf.values)) {
        if (auto issue = check_command(conf.file, each, account))
            found.push_back(std::move(*issue));
        if (!command_starts_server(each.text)) continue;
        found.push_back(
            finding(severity::warning, conf.file,
                    fmt::format("{} starts PostgreSQL as part of pgtorii's service or container",
                                each.parameter),
                    "The server inherits pgtorii's limits and capabilities, and can be killed with "
                    "it. Start the server with systemctl, or through ssh."));
    }
    return found;
}

}  // namespace pgtorii::admin::check
