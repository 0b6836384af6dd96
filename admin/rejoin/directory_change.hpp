#pragma once

#include "admin/rejoin/local_server.hpp"
#include "admin/rejoin/primary_server.hpp"
#include "admin/rejoin/standby_settings.hpp"

#include <cstdint>
#include <iosfwd>
#include <vector>

namespace pgtorii::admin::rejoin {

/// What an action works with.
struct action_context {
    const options& asked;
    const local_server& server;
    const local_facts& local;
    primary_server& source;
    const primary_facts& primary;
    const standby_settings& standby;
    std::ostream& terminal;
};

/// A change of the data directory, during which PostgreSQL refuses to start. Its state is on disk,
/// so the process may be killed at any point. The directory of the saved files contains:
///
///     files/, settings     the server's own files and settings, until finish()
///     global/, pg_wal/     its control file and WAL, which stay for the administrator
class directory_change {
public:
    /// Saves the server's own files and writes the journal, or continues an unfinished change.
    explicit directory_change(const action_context& context);

    fs::path saved() const { return journal_.saved; }
    data_condition condition() const { return journal_.condition; }
    void set_condition(data_condition next);
    /// Saves the control file, and the WAL from `from` on.
    void save_wal(std::uint64_t from) const;
    /// Removes everything that is_cluster_entry() does not name from the data directory.
    void remove_own_files() const;
    /// Puts the server's own files back, makes it a standby, and allows it to start.
    void finish();

private:
    std::vector<fs::path> own_files() const;

    const action_context& context_;
    const fs::path& directory_;
    journal journal_;
};

/// Creates an empty directory for the saved files of this run.
fs::path make_save_directory(const action_context& context);

/// Writes standby.signal and the replication settings.
void configure_standby(const action_context& context);

}  // namespace pgtorii::admin::rejoin
