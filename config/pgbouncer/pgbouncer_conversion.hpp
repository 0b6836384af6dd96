#pragma once

#include "config/pgbouncer/conf_writer.hpp"
#include "config/pgbouncer/pgbouncer_databases.hpp"
#include "config/pgbouncer/pgbouncer_files.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

/// The number that `text` is to PgBouncer: decimal, or octal or hexadecimal by its head.
std::optional<std::int64_t> whole_number(std::string_view text);

/// A pgbouncer.ini on its way into a pgpool.conf: what has been read, and what is written so far.
class pgbouncer_conversion {
public:
    explicit pgbouncer_conversion(const ini_file& file);

    /// The last line of a setting in [pgbouncer], or null.
    const ini_entry* find(std::string_view name) const;
    /// Its value, or PgBouncer's default.
    std::string_view value(std::string_view name) const;
    std::int64_t number(std::string_view name) const;

    /// Sets a parameter for a setting of [pgbouncer]. Without `value` it gets the setting's.
    void put(std::string_view setting, const std::string& parameter);
    void put(std::string_view setting, const std::string& parameter, const std::string& value);
    /// The same for a line. A value that can't be taken over is a warning.
    void put(const ini_entry& from, const std::string& parameter, const std::string& value);
    /// Sets a parameter that no line of the file is about.
    void add(const std::string& parameter, const std::string& value, std::string remark);

    void fail(const ini_entry& where, std::string message, std::string hint = {});
    void warn(const ini_entry& where, std::string message, std::string hint = {});
    void take(std::vector<diagnostic> remarks);

    const conf_writer& conf() const { return conf_; }
    std::vector<diagnostic>& remarks() { return remarks_; }

private:
    void report(severity level, const ini_entry& where, std::string message, std::string hint);

    std::map<std::string_view, const ini_entry*> settings_;
    conf_writer conf_;
    std::vector<diagnostic> remarks_;
};

/// How clients and pgtorii itself log in.
struct pgbouncer_logins {
    std::string hba;  ///< pool_hba.conf
    std::vector<password_change> passwords;
};

/// How PgBouncer looks up the users of one database whom auth_file does not know.
struct user_lookup {
    std::string user;  ///< Empty: it does not.
    std::string query;
    std::string database;  ///< Empty: the answer is the same in all. "*": that of the client.
    bool operator==(const user_lookup&) const = default;
};

user_lookup lookup_of(const pgbouncer_conversion& made, const pgbouncer_database& database);
/// The one that pgtorii takes over, for all databases: that of the first line that has one.
user_lookup first_lookup(const pgbouncer_conversion& made, const pgbouncer_cluster& cluster);
/// Whether the users of first_lookup() may connect to this database.
bool uses_first_lookup(const pgbouncer_conversion& made, const pgbouncer_cluster& cluster,
                       const pgbouncer_database& database);

/// An auth_hba_file.
struct hba_source {
    std::string path;
    std::string text;
};

/// The text of a pool_hba.conf that lets in nobody whom PgBouncer refuses. `users`: those of
/// auth_file. `own_rules`: with auth_type = hba.
std::string convert_hba(pgbouncer_conversion& made, const pgbouncer_cluster& cluster,
                        const std::vector<std::string>& users,
                        const std::optional<hba_source>& own_rules);

/// Takes over who gets in, and with which secrets. `main_file` is the pgbouncer.ini.
pgbouncer_logins convert_logins(pgbouncer_conversion& made, const std::string& main_file,
                                const pgbouncer_cluster& cluster, const std::string& pool_passwd,
                                const file_source& source);

/// Takes over which database names clients may ask for, and the database and user that each stands
/// for on the servers.
void convert_names(pgbouncer_conversion& made, const pgbouncer_cluster& cluster);

/// Takes over how connections are encrypted. `main_file` is the pgbouncer.ini.
void convert_tls(pgbouncer_conversion& made, const std::string& main_file);

/// Takes over how many connections there are to the servers, and who shares them.
void convert_pools(pgbouncer_conversion& made, const pgbouncer_cluster& cluster,
                   const ini_file& file, const std::vector<password_change>& users);

}  // namespace pgtorii::config
