#pragma once

#include "admin/rejoin/child_process.hpp"
#include "admin/rejoin/local_server.hpp"
#include "admin/rejoin/standby_settings.hpp"

#include <memory>
#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

/// Returns a command with `conninfo` as its last argument, and the password in its environment.
command with_connection(std::vector<std::string> words, ha::conninfo_options conninfo);

/// The primary. Queries go through psql, so that they authenticate exactly as pg_rewind does. All
/// functions throw `failure`.
class primary_server {
public:
    primary_server(std::string psql_path, const options& opts, const init::address& address);

    const ha::conninfo_options& conninfo() const { return conninfo_; }
    /// Throws no_primary if the server does not answer, or is in recovery.
    primary_facts read_facts() const;
    /// Returns true if the primary has this WAL file and its contents at `offset` differ from
    /// `bytes`.
    bool wal_differs(const std::string& name, std::uint64_t offset, std::string_view bytes) const;
    bool has_slot(const std::string& name) const;
    /// Whether the replication slot is logical, or active for a client that is not named
    /// `own_name`.
    bool is_slot_in_use(const std::string& name, const std::string& own_name) const;
    /// Whether the replication slot exists, or max_replication_slots allows another one.
    bool can_create_slot(const std::string& slot) const;
    /// Tests a replication connection with this primary_conninfo. Returns the error, or nullopt.
    std::optional<std::string> replication_error(ha::conninfo_options standby) const;
    /// Returns the error for a socket or other file at which pg_rewind would stop halfway; empty if
    /// there is none.
    std::string find_unreadable_file() const;
    /// Returns the bytes in `base`, and in `pg_tblspc/OID` for each tablespace.
    std::map<std::string, std::uint64_t> data_sizes() const;
    std::string read_auto_conf() const;
    /// Reads the replication settings of any server of the cluster, with the same login. The result
    /// is empty if that fails.
    standby_settings read_standby_settings(const init::address& server) const;

    /// Keeps checkpoints from removing WAL while this object lives, if a replication slot is free.
    void hold_wal();
    void checkpoint() const;
    /// Creates the replication slot unless it exists. An invalidated one is replaced.
    void ensure_slot(const std::string& name);

private:
    command psql(const std::vector<std::string>& statements,
                 ha::conninfo_options overrides = {}) const;
    std::string query(const std::string& sql) const { return run_checked(psql({sql})).output; }

    std::string psql_;
    ha::conninfo_options conninfo_;
    std::unique_ptr<child_process> wal_holder_;  // the psql that owns the temporary slot
    std::string temporary_slot_;
};

}  // namespace pgtorii::admin::rejoin
