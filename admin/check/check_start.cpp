#include "admin/check/check_start.hpp"

#include "admin/check/check_findings.hpp"
#include "core/listen/listener.hpp"
#include "core/runtime/control/pid_file.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <string>
#include <system_error>
#include <unistd.h>

namespace pgtorii::admin::check {

namespace {

/// Returns why this process cannot write or create the file, or an empty string if it can.
std::string write_failure(const std::filesystem::path& path)
{
    const auto can_access = [](const std::filesystem::path& file, int mode) {
        return ::faccessat(AT_FDCWD, file.c_str(), mode, AT_EACCESS) == 0;
    };
    std::error_code ignored;
    if (std::filesystem::is_directory(path, ignored)) return std::strerror(EISDIR);
    if (can_access(path, W_OK) ||
        (errno == ENOENT && can_access(path.parent_path() / ".", W_OK | X_OK)))
        return {};
    return std::strerror(errno);
}

class start_checker {
public:
    start_checker(const configuration& conf, const process_user& account)
        : conf_(conf),
          account_(account)
    {
    }

    void check_paths()
    {
        const auto& values = conf_.values;
        const auto pid_file = runtime::pid_file_path(values.pid_file_name, conf_.file);
        if (!values.pid_file_name.empty() && !is_created_by_systemd(pid_file.parent_path()))
            check_writable(config::severity::error, "pid_file_name", pid_file,
                           is_config_directory_read_only() ? "'/var/run/postgresql/pgpool.pid'"
                                                           : "'pgtorii.pid'");
        const auto state = std::filesystem::absolute(values.work_dir) / "pgpool_status";
        if (!values.is_from_pgbouncer_ini)
            check_writable(config::severity::warning, "work_dir", state,
                           is_config_directory_read_only() ? "'/var/lib/pgtorii'"
                                                           : quoted_config_directory());
        if (!values.logging_collector) return;
        // pgtorii creates the log directory at startup, but not its parent.
        auto log = std::filesystem::absolute(values.log_directory);
        if (!log.has_filename()) log = log.parent_path();
        std::error_code ignored;
        if (std::filesystem::exists(log, ignored)) log /= values.log_filename;
        check_writable(config::severity::error, "log_directory", log,
                       is_config_directory_read_only() ? "'/var/log/pgtorii'"
                                                       : quoted_config_directory());
    }

    void check_client_sockets()
    {
        const auto& values = conf_.values;
        if (values.listen_addresses.empty() && values.unix_socket_directories.empty()) {
            fail("no socket would be created for listening",
                 "Set listen_addresses or unix_socket_directories.");
        }
        for (const auto& directory : values.unix_socket_directories) {
            if (is_created_by_systemd(directory)) continue;
            const auto lock = fmt::format("{}/.s.PGSQL.{}.lock", directory, values.port);
            if (!check_writable(config::severity::error, "unix_socket_directories", lock, "'/tmp'"))
                continue;
            if (const auto issue = core::listening_socket::find_unix_obstacle(
                    directory, values.port, values.unix_socket_group))
                fail(issue->what(), issue->hint);
        }
        std::error_code ignored;
        const bool is_socket_activated =
            std::filesystem::is_symlink("/run/systemd/units/invocation:pgtorii.socket", ignored);
        if (!is_socket_activated)
            check_bindable(values.listen_addresses.items, values.port, "port",
                           config::severity::error, values.so_reuseport);
    }

    /// Checks that pcp_port and rest_port can be bound. A failure is only a warning, because
    /// pgtorii starts without its PCP and REST ports.
    void check_admin_ports()
    {
        const auto& values = conf_.values;
        const auto check_port = [&](const config::string_list& hosts, int port,
                                    std::string_view name) {
            if (port == values.port && !hosts.empty()) {
                findings_.push_back(finding(config::severity::warning, conf_.file,
                                            fmt::format("{} is the same as port", name),
                                            fmt::format("Set {} to a different port.", name)));
            } else if (port != 0) {
                check_bindable(hosts.items, port, name, config::severity::warning);
            }
        };
        check_port(values.pcp_listen_addresses, values.pcp_port, "pcp_port");
        check_port(values.rest_listen_addresses, values.rest_port, "rest_port");
    }

    void check_watchdog_node()
    {
        try {
            const auto watchdog = ha::read_watchdog_config(conf_.values, conf_.file);
            if (!account_.is_running)
                check_bindable(watchdog.listen_addresses, watchdog.listen_port, "wd_portN");
        } catch (const ha::watchdog_config_error& issue) {
            fail(issue.what(), issue.hint);
        }
    }

    void fail(std::string_view message, std::string_view hint)
    {
        findings_.push_back(finding(config::severity::error, conf_.file, message, hint));
    }

    std::vector<config::diagnostic> take() { return std::move(findings_); }

private:
    /// Whether `directory` is the service's RuntimeDirectory, which exists only while the service
    /// runs.
    static bool is_created_by_systemd(const std::filesystem::path& directory)
    {
        return directory == "/run/pgtorii" && has_systemd_service();
    }

    /// Whether pgpool.conf is under /etc, where the systemd service cannot write (ProtectSystem).
    bool is_under_etc() const { return conf_.file.starts_with("/etc/"); }

    /// Whether pgtorii cannot keep its files beside pgpool.conf.
    bool is_config_directory_read_only() const
    {
        const auto status_file =
            std::filesystem::path{conf_.file}.replace_filename("pgpool_status");
        return is_under_etc() || !write_failure(status_file).empty();
    }

    std::string quoted_config_directory() const
    {
        return fmt::format("'{}'", std::filesystem::path{conf_.file}.parent_path().string());
    }

    /// Warns if the service cannot write `path`. This is not an error, because a drop-in file may
    /// change ProtectSystem.
    void warn_if_protected(std::string_view parameter, const std::filesystem::path& path,
                           std::string_view suggested_value)
    {
        std::error_code ignored;
        const auto real = std::filesystem::weakly_canonical(path, ignored).string();
        const bool is_protected = real.starts_with("/etc/") || real.starts_with("/usr/");
        if (!is_protected || !is_under_etc() || !has_systemd_service()) return;
        findings_.push_back(finding(
            config::severity::warning, conf_.file,
            fmt::format("the systemd service cannot write {} for {}", real, parameter),
            fmt::format("Set {} = {}, or add ReadWritePaths with \"systemctl edit pgtorii\".",
                        parameter, suggested_value)));
    }

    bool check_writable(config::severity level, std::string_view parameter,
                        const std::filesystem::path& path, std::string_view suggested_value)
    {
        const auto why = write_failure(path);
        if (why.empty()) {
            warn_if_protected(parameter, path, suggested_value);
            return true;
        }
        findings_.push_back(
            finding(level, conf_.file,
                    fmt::format("user {} cannot write {} for {}: {}", account_.name, path.string(),
                                parameter, why),
                    fmt::format("Set {} = {}, or run pgtorii as a user with write permission.",
                                parameter, suggested_value)));
        return false;
    }

    void check_bindable(const std::vector<std::string>& hosts, int port, std::string_view parameter,
                        config::severity level = config::severity::error, bool is_shared = false)
    {
        const auto tried = core::listening_socket::open_tcp(hosts, port, 0, is_shared);
        if (!tried.opened.empty() || tried.failures.empty()) return;
        findings_.push_back(finding(
            level, conf_.file, tried.failures.front().what(),
            fmt::format("Correct the address, stop the process that uses port {}, or change {}.",
                        port, parameter)));
    }

    const configuration& conf_;
    const process_user& account_;
    std::vector<config::diagnostic> findings_;
};

}  // namespace

std::vector<config::diagnostic>
check_start(const configuration& conf, const core::command_line& call, const process_user& account)
{
    start_checker checker{conf, account};
    if (!account.is_running) {
        checker.check_paths();
        if (!call.is_witness) checker.check_client_sockets();
        checker.check_admin_ports();
    }
    if (conf.values.use_watchdog)
        checker.check_watchdog_node();
    else if (call.is_witness)
        checker.fail("cannot run as a witness: use_watchdog is off", {});
    return checker.take();
}

}  // namespace pgtorii::admin::check
