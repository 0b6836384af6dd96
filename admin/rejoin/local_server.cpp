#include "admin/rejoin/local_server.hpp"

#include "admin/rejoin/child_process.hpp"
#include "admin/rejoin/installation.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/standby_settings.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sstream>
#include <sys/file.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

namespace pgtorii::admin::rejoin {
namespace {

constexpr int major_min = 13;

/// Polls `condition` for up to a second. Processes that have just been killed need time to exit.
template <class Condition>
bool poll_until(Condition condition)
{
    for (int i = 0; i < 50; ++i) {
        if (condition()) return true;
        std::this_thread::sleep_for(std::chrono::milliseconds{20});
    }
    return false;
}

struct stat status_of(const fs::path& directory)
{
    struct stat status{};
    if (::stat(directory.c_str(), &status) == 0) return status;
    throw failure{
        fmt::format("could not access \"{}\": {}", directory.c_str(), std::strerror(errno))};
}

}  // namespace

fs::path save_directory_of(const options& opts, const fs::path& data_directory)
{
    return opts.save_directory.empty() ? fs::path{data_directory.string() + ".rejoin"}
                                       : opts.save_directory;
}

fs::path find_data_directory(const options& opts)
{
    if (fs::exists(opts.directory / "PG_VERSION")) return fs::canonical(opts.directory);
    if (fs::exists(opts.directory / "postgresql.conf")) {
        std::string errors;
        for (const auto& bin : installations(opts, {})) {
            const auto shown =
                child_process{show_setting(bin, {"-D", opts.directory}, "data_directory")}.finish();
            if (shown.succeeded && fs::exists(fs::path{shown.output} / "PG_VERSION"))
                return fs::canonical(shown.output);
            if (shown.succeeded)
                throw failure{
                    fmt::format("data directory \"{}\" is missing or empty", shown.output),
                    "If no file system is missing, copy the primary with --rebuild."};
            errors = shown.errors;
        }
        if (!errors.empty())
            throw failure{"could not read data_directory from postgresql.conf: " + errors,
                          "Check that file, and --bindir."};
    }
    throw failure{fmt::format("\"{}\" is not a data directory", opts.directory.c_str())};
}

/// The process and shared memory IDs in postmaster.pid are verified, because they may have been
/// reused after a reboot.
bool has_processes(const fs::path& directory)
{
    std::istringstream file{read_bytes(directory / "postmaster.pid")};
    long pid = 0;
    file >> pid;
    pid = std::labs(pid);  // negative in single-user mode
    if (pid != 0 && ::kill(static_cast<pid_t>(pid), 0) == 0) {
        std::error_code access_error;
        const auto process = fs::path{"/proc"} / std::to_string(pid);
        if (!fs::exists("/proc/self") || fs::equivalent(process / "cwd", directory, access_error))
            return true;
        if (access_error == std::errc::permission_denied &&
            read_bytes(process / "comm").starts_with("post"))
            return true;
    }
    // Backends can outlive a killed postmaster. The seventh line identifies their shared memory.
    std::string skipped;
    for (int i = 0; i < 6; ++i) std::getline(file, skipped);
    unsigned long key = 0;
    int id = 0;
    shmid_ds memory{};
    return file >> key >> id && ::shmctl(id, IPC_STAT, &memory) == 0 && memory.shm_nattch > 0 &&
           memory.shm_perm.__key == static_cast<key_t>(key);
}

std::optional<postmaster> find_postmaster(const fs::path& directory)
{
    constexpr std::size_t port_line = 3;
    constexpr std::size_t status_line = 7;
    if (!has_processes(directory)) return std::nullopt;
    std::istringstream file{read_bytes(directory / "postmaster.pid")};
    std::array<std::string, status_line + 1> lines;
    for (auto& each : lines) std::getline(file, each);
    return postmaster{lines[port_line], std::string{config::trimmed(lines[status_line])}};
}

void become_owner_of(const fs::path& directory)
{
    const auto id = status_of(directory).st_uid;
    if (::geteuid() != 0) return;
    const auto* const owner = id == 0 ? nullptr : ::getpwuid(id);
    if (!owner) {
        throw failure{
            fmt::format("\"{}\" belongs to root or to an unknown user", directory.c_str()),
            "Run the command as the user that runs PostgreSQL."};
    }
    const std::string name = owner->pw_name;
    const auto group = owner->pw_gid;
    ::setenv("HOME", owner->pw_dir, 1);
    if (::initgroups(name.c_str(), group) != 0 || ::setgid(group) != 0 || ::setuid(id) != 0)
        throw failure{fmt::format("could not become user \"{}\": {}", name, std::strerror(errno))};
}

local_server::local_server(const options& opts, access wanted)
    : directory_(find_data_directory(opts)),
      save_directory_(save_directory_of(opts, directory_))
{
    const auto status = status_of(directory_);
    if (status.st_uid != ::geteuid())
        throw failure{"the command must be run by the owner of the data directory, or by root"};
    ::umask(~status.st_mode & 077);
    if (wanted == access::exclusive) lock();
    reload(opts);
}

void local_server::reload(const options& opts)
{
    if (lock_.is_open()) require_stopped();
    const auto earlier_run = interrupted_run();
    if (!earlier_run && fs::exists(directory_ / "recovery.signal") && !is_standby())
        throw failure{"the server is set up for point-in-time recovery: recovery.signal exists"};
    major_ =
        earlier_run ? earlier_run->major : std::atoi(read_bytes(directory_ / "PG_VERSION").c_str());
    if (major_ < major_min)
        throw failure{fmt::format("PostgreSQL {} or later is required", major_min)};
    const auto non_data_files = earlier_run ? fs::path{earlier_run->saved} / "files" : directory_;
    if (!fs::exists(non_data_files)) {
        throw failure{
            fmt::format("the configuration that an unfinished run saved in \"{}\" is gone",
                        non_data_files.c_str())};
    }
    const auto last_start = parse_postmaster_opts(read_bytes(non_data_files / "postmaster.opts"));
    bin_directory_ = find_programs(opts, last_start.program, major_);
    read_settings(opts, last_start);
}

std::string local_server::setting(const std::string& name) const
{
    const auto found = settings_.find(name);
    return found == settings_.end() ? "" : found->second;
}

std::optional<journal> local_server::interrupted_run() const
{
    return parse_journal(read_bytes(directory_ / "PG_VERSION"));
}

control_data local_server::read_control(const fs::path& root) const
{
    const auto shown = run_checked({{program("pg_controldata"), "-D", root}});
    auto control = parse_control_data(shown.output + '\n' + shown.errors);
    control.is_backup = control.is_backup || fs::exists(root / "backup_label");
    return control;
}

std::string local_server::find_recovery_order() const
{
    if (!is_standby() || interrupted_run()) return {};
    const auto value_of = [this](const char* name) {
        return run_checked(show_setting(bin_directory_, arguments_, name)).output;
    };
    if (setting("recovery_target_timeline") != "latest") return "recovery_target_timeline";
    for (const auto* const name : recovery_targets) {
        if (!value_of(name).empty()) return name;
    }
    const auto trigger = major_ < 16 ? value_of("promote_trigger_file") : "";
    return !trigger.empty() && fs::exists(directory_ / trigger) ? "promote_trigger_file" : "";
}

parameters::value_map local_server::replayed_limits() const
{
    return parse_control_limits(
        run_checked({{program("pg_controldata"), "-D", directory_}}).output);
}

bool local_server::was_shut_down() const
{
    const auto shown = run_checked({{program("pg_controldata"), "-D", directory_}});
    return std::ranges::any_of(config::split_list(shown.output, '\n'), [](std::string_view line) {
        return line.starts_with("Database cluster state:") && line.contains(" shut down");
    });
}

void local_server::require_stopped() const
{
    if (poll_until([this] { return !has_processes(directory_); })) return;
    throw failure{fmt::format("a server is running in \"{}\"", directory_.c_str()),
                  "Stop it first, unless it is the current primary."};
}

void local_server::lock()
{
    // Without O_CLOEXEC: the lock lasts as long as any program that was started here.
    lock_ = runtime::descriptor{::open(directory_.c_str(), O_RDONLY | O_DIRECTORY)};
    int cause = 0;
    const auto try_lock = [&] {
        cause = ::flock(lock_.get(), LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
        return cause == 0;
    };
    if (poll_until(try_lock)) return;
    const auto message = fmt::format("could not lock \"{}\": ", directory_.c_str());
    if (cause != EWOULDBLOCK) throw failure{message + std::strerror(cause)};
    throw directory_locked{message + "another pgtorii rejoin is running",
                           !is_standby() && !interrupted_run()};
}

void local_server::read_settings(const options& opts, const start_options& last_start)
{
    if (const auto earlier_run = interrupted_run()) {
        settings_ = ha::read_conninfo(read_bytes(fs::path{earlier_run->saved} / "settings"))
                        .value_or(settings_);
        for (const auto* const name : setting_names) {
            if (!settings_.contains(name))
                throw failure{
                    fmt::format("\"{}/settings\" is missing or damaged", earlier_run->saved)};
        }
        return;
    }
    const auto is_this_data_directory = [this](const command_result& shown) {
        std::error_code ignored;
        return shown.succeeded && fs::equivalent(shown.output, directory_, ignored);
    };
    const auto show = [this](const char* name) {
        return show_setting(bin_directory_, arguments_, name);
    };
    // Reuse the options in postmaster.opts, as `pg_ctl restart` does. That file may have been
    // copied from another server, so verify that they lead to this data directory.
    arguments_ = {"-D", opts.directory};
    arguments_.insert(arguments_.end(), last_start.arguments.begin(), last_start.arguments.end());
    if (!is_this_data_directory(child_process{show("data_directory")}.finish())) {
        arguments_.resize(2);
        if (!fs::exists(opts.directory / "postgresql.conf"))
            throw failure{"could not find postgresql.conf", "Specify its directory with -D."};
        if (!is_this_data_directory(run_checked(show("data_directory"))))
            throw failure{"data_directory in postgresql.conf names another directory"};
    }
    settings_ = read_server_settings(bin_directory_, arguments_, major_, is_standby());
}

}  // namespace pgtorii::admin::rejoin
