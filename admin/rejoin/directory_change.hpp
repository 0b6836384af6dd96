#pragma once

#include "admin/rejoin/action_context.hpp"

#include <cstdint>

namespace pgtorii::admin::rejoin {

/// A change of the data directory, during which PostgreSQL refuses to start. Its state is on disk,
/// so the process may be killed at any point. The directory of the saved files contains:
///
///     files/, settings     the server's own files and settings, until finish()
///     links/               see isolate_links()
///     global/, pg_wal/     its control file and WAL, which stay for the administrator
///     unknown/, found-*/   unknown_files() and those of save_new_files(), which stay, too
class directory_change {
public:
    /// Saves the server's own files and writes the journal (the progress record in PG_VERSION), or
    /// continues an unfinished change.
    explicit directory_change(const action_context& context);

    fs::path saved() const { return journal_.saved; }
    data_condition condition() const { return journal_.condition; }
    /// Records the state of the data in PG_VERSION, for a run that resumes this one. Before the
    /// data is first modified, saves the files that are not PostgreSQL's (unknown_files()).
    void set_condition(data_condition next);
    /// Saves the control file, and the WAL from `from` on.
    void save_wal(std::uint64_t from) const;
    /// Saves the configuration, log and other non-data files that were created or replaced since
    /// the change began.
    void save_new_files() const;
    void remove_non_data_files() const;
    /// Restores the server's configuration and other non-data files, makes it a standby, and allows
    /// it to start.
    void finish() { release(false); }
    /// Like finish(), for intact data that was not repaired. If the server may have diverged, it is
    /// kept from connecting to the primary (see seal_standby()).
    void abandon() { release(context_.chosen.is_past_fork); }

private:
    void release(bool disables_streaming);

    const action_context& context_;
    const fs::path& directory_;
    journal journal_;
};

/// Creates an empty directory whose name contains the time.
fs::path make_dated_directory(const fs::path& parent, std::string_view prefix);

/// Disables ("seals") primary_conninfo, so that the standby connects to no server until
/// configure_standby() rewrites the setting.
void seal_standby(const local_server& server);

/// Writes standby.signal and the replication settings.
void configure_standby(const action_context& context);

}  // namespace pgtorii::admin::rejoin
