#pragma once

#include "config/pgbouncer/pgbouncer_files.hpp"

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

struct server_address {
    std::string host;  ///< A host name, or the directory of a Unix socket.
    std::string port;

    /// Returns a key that identifies the server. All local addresses with the same port are equal.
    std::string key() const;
    std::string text() const;
};

/// A line of the section [databases].
struct pgbouncer_database {
    const ini_entry* entry = nullptr;  ///< The line in pgbouncer.ini. Not null.
    std::map<std::string, std::string, std::less<>> options;
    std::vector<server_address> servers;

    const std::string& name() const { return entry->name; }
    /// Whether this is the entry "*", which applies to all names without an entry of their own.
    bool is_fallback() const { return entry->name == "*"; }
    /// Returns the value of an option, or an empty string.
    std::string_view option(std::string_view name) const;
    /// Returns the database name on the servers; "*" for the fallback entry.
    std::string_view server_dbname() const;
};

/// Interprets a line of [databases]. `sockets` is the Unix socket directory for an entry without a
/// host.
pgbouncer_database database_of(const ini_entry& entry, std::vector<connection_option> options,
                               const std::string& sockets);

/// The servers of one cluster, and the databases on them.
struct pgbouncer_cluster {
    std::vector<server_address> servers;  ///< Without duplicates.
    std::vector<const pgbouncer_database*> databases;
    std::vector<const pgbouncer_database*> others;  ///< The databases on other servers.
    /// The first entry whose servers were added to the cluster because of a shared database name,
    /// or null.
    const pgbouncer_database* joined_by_name = nullptr;
};

/// Returns the cluster of the first database. Servers that have a database of the same name are
/// assumed to be a primary and its standbys. If `wanted` names entries, only their servers are
/// used.
pgbouncer_cluster choose_cluster(std::span<const pgbouncer_database> all,
                                 std::span<const std::string> wanted);

}  // namespace pgtorii::config
