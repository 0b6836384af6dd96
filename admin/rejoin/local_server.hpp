#pragma once

#include "admin/parameters/parameter_rules.hpp"
#include "admin/rejoin/durable_files.hpp"
#include "admin/rejoin/rejoin_options.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

/// If running as root, switches to the user that owns `directory`.
void become_owner_of(const fs::path& directory);

fs::path save_directory_of(const options& opts, const fs::path& data_directory);

/// Returns the data directory for the option -D. Throws `failure`.
fs::path find_data_directory(const options& opts);

/// Whether any process of the server in this data directory exists.
bool has_processes(const fs::path& directory);

struct postmaster {
    std::string port;
    std::string status;  ///< starting, ready, standby (without hot_standby) or stopping
};

/// Reads postmaster.pid. Returns nullopt if no process of the server exists.
std::optional<postmaster> find_postmaster(const fs::path& directory);

/// The stopped server on this host, locked against other runs of `pgtorii rejoin`. This class
/// changes no file.
class local_server {
public:
    /// With `read`, the server is not locked, and may be running.
    enum class access : std::uint8_t { exclusive, read };

    /// Throws `failure` if the server is running, or if another run has locked it.
    explicit local_server(const options& opts, access wanted = access::exclusive);
    /// Reads the settings again, after a change of the directory.
    void reload(const options& opts);

    const fs::path& directory() const { return directory_; }
    const fs::path& save_directory() const { return save_directory_; }
    int major() const { return major_; }
    std::string program(std::string_view name) const { return bin_directory_ / name; }
    /// The arguments with which `postgres` finds this server's configuration.
    const std::vector<std::string>& arguments() const { return arguments_; }
    /// Returns the settings that rejoin needs. After an interrupted run, these are the saved
    /// values.
    const ha::conninfo_options& settings() const { return settings_; }
    /// Returns an empty value if settings() has none.
    std::string setting(const std::string& name) const;
    bool is_standby() const { return fs::exists(directory_ / "standby.signal"); }
    /// Returns the progress record that an interrupted rejoin has left in PG_VERSION, or nullopt.
    std::optional<journal> interrupted_run() const;

    /// Reads pg_control. `root` is the data directory, or the directory of the saved files.
    control_data read_control(const fs::path& root) const;
    /// Returns the setting by which a person has made a standby end its recovery, stop at a target
    /// or stay on a timeline. Returns an empty string if there is none.
    std::string find_recovery_order() const;
    /// Returns the limits, such as max_connections, under which its latest WAL was written.
    parameters::value_map replayed_limits() const;
    /// Returns true if pg_control shows a clean shutdown, of a primary or a standby.
    bool was_shut_down() const;
    /// Throws `failure` if any process of the server exists.
    void require_stopped() const;

private:
    void lock();
    void read_settings(const options& opts, const start_options& last_start);

    fs::path directory_;
    fs::path save_directory_;
    fs::path bin_directory_;
    int major_ = 0;
    std::vector<std::string> arguments_;
    ha::conninfo_options settings_;
    runtime::descriptor lock_;
};

}  // namespace pgtorii::admin::rejoin
