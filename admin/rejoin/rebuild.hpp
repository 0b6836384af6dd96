#pragma once

#include "admin/rejoin/primary_server.hpp"
#include "admin/rejoin/storage_map.hpp"

#include <iosfwd>
#include <optional>
#include <string>

namespace pgtorii::admin::rejoin {

/// A server as its configuration describes it, whether or not it has data.
struct configured_server {
    fs::path directory;
    fs::path save_directory;
    std::string port;

    /// Returns true if the data directory is missing, or has nothing of a database cluster.
    bool is_empty() const;
    /// This file exists while --copy-command has not succeeded. It holds the host's own settings.
    fs::path unfinished_copy_mark() const { return save_directory / "unfinished-copy"; }
    storage_map storage() const { return {directory, save_directory}; }
};

/// Returns nullopt if postgresql.conf is missing or invalid.
std::optional<configured_server> find_configured_server(const options& opts);

/// Returns true if a data directory may be filled without --rebuild: it is empty, and the
/// supervisor has recorded where it belongs.
bool may_refill(const options& opts, const configured_server& server);

/// Prepares a data directory that has no usable data, so that an ordinary rejoin can finish it. It
/// is left as by an interrupted base backup, or as --copy-command has restored it.
class rebuild {
public:
    rebuild(const options& opts, configured_server server, std::ostream& out);

    /// Returns false if a dry run has ended. Throws `failure`.
    bool run();

private:
    primary_server find_primary() const;
    bool needs_copy(const primary_facts& primary) const;
    void prepare_base_backup(const primary_facts& primary, const std::string& auto_conf) const;
    void run_copy_command(const primary_facts& primary, const std::string& auto_conf) const;
    void inherit_settings(const std::string& auto_conf) const;
    std::string own_settings() const;

    const options& opts_;
    configured_server server_;
    std::ostream& out_;
};

/// Removes the data files and the WAL, but keeps the links and their targets.
void remove_data_files(const fs::path& directory, std::string_view version_directory);

}  // namespace pgtorii::admin::rejoin
