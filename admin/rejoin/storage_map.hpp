#pragma once

#include "admin/rejoin/durable_files.hpp"
#include "ha/client/conninfo.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin::rejoin {

/// Returns the mount point and the type of the file system that holds `path`, which has no symbolic
/// links. `mount_table` has the format of /proc/self/mounts.
std::string mount_of(std::string_view mount_table, const fs::path& path);

/// The file systems of the data directory, pg_wal and the tablespaces, as the supervisor last saw
/// them while the server ran. They tell an emptied directory from the mount point of a file system
/// that is missing. The functions throw std::runtime_error.
class storage_map {
public:
    storage_map(fs::path data_directory, const fs::path& save_directory);

    bool is_known() const { return !entries_.empty(); }
    /// Records the present state, if it differs.
    void update();
    /// Throws `refusal` if one of the directories is on another file system now.
    void require_mounts() const;
    /// Throws `refusal` if the target of a link still has WAL or data files. They may belong to a
    /// data directory that was moved away.
    void require_unused_targets() const;
    /// Creates the links to pg_wal and the tablespaces again, in an emptied data directory.
    void restore_links() const;

private:
    fs::path location_of(const std::string& name) const;

    fs::path directory_;
    fs::path file_;
    ha::conninfo_options entries_;  // "mount:NAME" and "link:NAME", for a path in the directory
};

}  // namespace pgtorii::admin::rejoin
