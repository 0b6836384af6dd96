#pragma once

#include "admin/rejoin/action_context.hpp"
#include "admin/rejoin/wal_directory.hpp"
#include "core/base/clock.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

/// The WAL files that only this server can archive. The new primary does not archive WAL that it
/// received as a standby. This server would lose the files in the rejoin, or recycle them later.
class archive_backlog {
public:
    /// Finds the unarchived files, without changing anything.
    explicit archive_backlog(const action_context& context);

    void print(std::ostream& out) const;
    /// Archives each file, or else saves it for the next run and warns. Throws `failure` if neither
    /// is possible. It must precede the rewind or base backup: archive_command may need the
    /// server's own files.
    void clear();

private:
    bool archive(const fs::path& file);
    void archive_saved_files();
    void save(const std::string& name) const;

    const action_context& context_;
    wal_directory wal_;
    fs::path unarchived_directory_;  ///< The directory of the saved files.
    std::vector<std::string> pending_;
    std::string why_not_archivable_;  ///< Why archive_command can't be used.
    std::string first_error_;
    clock::duration failed_command_time_{};
};

}  // namespace pgtorii::admin::rejoin
