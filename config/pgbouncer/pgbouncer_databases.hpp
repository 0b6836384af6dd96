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
    std::string host;  ///< Or the directory of its Unix socket.
    std::string port;

    /// The same for all addresses of a server on this machine.
    std::string key() const;
    std::string text() const;
};

/// A line of the section [databases].
struct pgbouncer_database {
    const ini_entry* entry = nullptr;  ///< Not null.
    std::map<std::string, std::string, std::less<>> options;
    std::vector<server_address> servers;

    const std::string& name() const { return entry->name; }
    bool is_fallback() const { return entry->name == "*"; }
    /// An option's value, or an empty one.
    std::string_view option(std::string_view name) const;
    /// Its name at the servers; "*" for the fallback.
    std::string_view name_at_servers() const;
};

/// `sockets`: the directory of the Unix sockets of servers without a host.
pgbouncer_database database_of(const ini_entry& entry, std::vector<connection_option> options,
                               const std::string& sockets);

/// The servers of one cluster, and the databases on them.
struct pgbouncer_cluster {
    std::vector<server_address> servers;  ///< Each once.
    std::vector<const pgbouncer_database*> databases;
    std::vector<const pgbouncer_database*> others;  ///< On other servers.
    /// Which has made the servers of two lines one cluster, by its name there; null: none.
    const pgbouncer_database* link = nullptr;
};

/// The cluster of the first database: a database of one name on several servers is taken for a
/// primary and its standbys. With `wanted`, names of lines, it is the servers of these alone.
pgbouncer_cluster choose_cluster(std::span<const pgbouncer_database> all,
                                 std::span<const std::string> wanted);

}  // namespace pgtorii::config
