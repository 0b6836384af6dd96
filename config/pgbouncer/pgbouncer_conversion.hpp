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

/// Parses an integer as PgBouncer does: decimal, octal with a leading 0, or hexadecimal with 0x.
std::optional<std::int64_t> parse_ini_integer(std::string_view text);

/// The state of a conversion: the settings of pgbouncer.ini, and the pgpool.conf generated so far.
class pgbouncer_conversion {
public:
    explicit pgbouncer_conversion(const ini_file& file);

    /// Returns the last line of a setting in [pgbouncer], or null.
    const ini_entry* find(std::string_view name) const;
    /// Returns the value of a setting, or PgBouncer's default.
    std::string_view value(std::string_view name) const;
    std::int64_t number(std::string_view name) const;

    /// Sets `parameter` for a setting of [pgbouncer]. Without `value`, the setting's value is
    /// copied.
    void put(std::string_view setting, const std::string& parameter);
    void put(std::string_view setting, const std::string& parameter, const std::string& value);
    /// Sets `parameter` for a line in any section of pgbouncer.ini. A value that cannot be imported
    /// causes a warning.
    void put(const ini_entry& from, const std::string& parameter, const std::string& value);
    /// Sets a parameter that corresponds to no line of pgbouncer.ini.
    void add(const std::string& parameter, const std::string& value, std::string comment);

    void fail(const ini_entry& where, std::string message, std::string hint = {});
    void warn(const ini_entry& where, std::string message, std::string hint = {});
    void take(std::vector<diagnostic> diagnostics);

    const conf_writer& conf() const { return conf_; }
    std::vector<diagnostic>& diagnostics() { return diagnostics_; }

private:
    void report(severity level, const ini_entry& where, std::string message, std::string hint);

    std::map<std::string_view, const ini_entry*> settings_;
    conf_writer conf_;
    std::vector<diagnostic> diagnostics_;
};

/// The generated authentication files.
struct pgbouncer_logins {
    std::string hba;  ///< pool_hba.conf
    std::vector<password_change> passwords;
};

/// The settings with which PgBouncer looks up users of one database that are not in auth_file.
struct user_lookup {
    std::string user;  ///< auth_user; empty if users are not looked up.
    std::string query;
    std::string database;  ///< Empty if any database will do; "*" for the client's database.
    bool operator==(const user_lookup&) const = default;
};

user_lookup lookup_of(const pgbouncer_conversion& conversion, const pgbouncer_database& database);
/// Returns the auth_query settings of the first database that has an auth_user. pgtorii uses them
/// for all databases.
user_lookup first_lookup(const pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster);
/// Whether the users that the imported auth_query finds may connect to this database.
bool uses_first_lookup(const pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                       const pgbouncer_database& database);

/// An auth_hba_file.
struct hba_source {
    std::string path;
    std::string text;
};

/// Returns a pool_hba.conf that accepts no client that PgBouncer rejects. `users` are the names in
/// auth_file. `hba_file_rules` is set if auth_type is hba.
std::string convert_hba(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                        const std::vector<std::string>& users,
                        const std::optional<hba_source>& hba_file_rules);

/// Converts the authentication settings and passwords. `main_file` is the path of pgbouncer.ini.
pgbouncer_logins convert_logins(pgbouncer_conversion& conversion, const std::string& main_file,
                                const pgbouncer_cluster& cluster, const std::string& pool_passwd,
                                const file_source& source);

/// Converts the database names that clients may request, and their mapping to a database and user
/// on the servers.
void convert_names(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster);

/// Converts the TLS settings. `main_file` is the path of pgbouncer.ini.
void convert_tls(pgbouncer_conversion& conversion, const std::string& main_file);

/// Converts the pool modes, pool sizes and connection limits.
void convert_pools(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                   const ini_file& file, const std::vector<password_change>& users);

}  // namespace pgtorii::config
