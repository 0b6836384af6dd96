#pragma once

#include "config/pgbouncer/conf_writer.hpp"
#include "config/pgbouncer/pgbouncer_databases.hpp"
#include "config/pgbouncer/pgbouncer_files.hpp"
#include "config/pgbouncer/pgbouncer_rows.hpp"

#include <cstdint>
#include <expected>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

/// Parses an integer as PgBouncer does: decimal, octal with a leading 0, or hexadecimal with 0x.
std::optional<std::int64_t> parse_ini_integer(std::string_view text);

/// Returns the value of a setting in the notation of its parameter, or an error if PgBouncer
/// rejects it.
std::expected<std::string, problem> converted_value(const pgbouncer_row& row,
                                                    const std::string& given);

/// The state of a conversion: the settings of pgbouncer.ini, and the pgpool.conf generated so far.
class pgbouncer_conversion {
public:
    /// `is_direct`: pgtorii runs from the result, and no file is written.
    pgbouncer_conversion(const ini_file& file, std::string path, bool is_direct);

    /// The path of pgbouncer.ini.
    const std::string& path() const { return whole_file_.file; }
    bool is_direct() const { return is_direct_; }
    /// The place for diagnostics about no particular line.
    const ini_entry& whole_file() const { return whole_file_; }
    /// Returns the line of a setting in [pgbouncer], or else whole_file().
    const ini_entry& place_of(std::string_view name) const;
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
    /// is an error.
    void put(const ini_entry& from, const std::string& parameter, const std::string& value);
    /// Sets a parameter that corresponds to no line of pgbouncer.ini.
    void add(const std::string& parameter, const std::string& value, std::string comment);

    void fail(const ini_entry& where, std::string message, std::string hint = {});
    void warn(const ini_entry& where, std::string message, std::string hint = {});
    void note(const ini_entry& where, std::string message, std::string hint = {});
    void take(std::vector<diagnostic> diagnostics);

    const conf_writer& conf() const { return conf_; }
    /// The lines from which the parameters come, by name with index.
    const std::map<std::string, setting_place>& places() const { return places_; }
    std::vector<diagnostic>& diagnostics() { return diagnostics_; }

private:
    void report(severity level, const ini_entry& where, std::string message, std::string hint);

    std::map<std::string_view, const ini_entry*> settings_;
    ini_entry whole_file_;
    bool is_direct_;
    conf_writer conf_;
    std::map<std::string, setting_place> places_;
    std::vector<diagnostic> diagnostics_;
};

/// A pool_hba.conf, and the line from which each of its lines comes.
struct converted_hba {
    std::string path;  ///< Of auth_hba_file, or else of pgbouncer.ini.
    std::string text{};
    std::vector<std::size_t> source_lines{};
};

/// The generated authentication files.
struct pgbouncer_logins {
    converted_hba hba;
    std::vector<password_change> passwords;
};

/// Returns the entries that are imported: all, or those on the servers of the entries in `wanted`.
/// Their options auth_user, auth_query and auth_dbname are those that apply to them.
std::vector<pgbouncer_line> select_databases(pgbouncer_conversion& conversion,
                                             std::vector<pgbouncer_line> all,
                                             std::span<const std::string> wanted);

/// Writes a definition for each line of [databases] and [users].
void convert_definitions(pgbouncer_conversion& conversion,
                         std::span<const pgbouncer_line> databases,
                         std::span<const pgbouncer_line> users);

/// Returns a pool_hba.conf that accepts no client that PgBouncer rejects. `users` are the names in
/// auth_file. If auth_type is hba, `rules` is the text of the file at `rules_path`.
converted_hba convert_hba(pgbouncer_conversion& conversion,
                          std::span<const pgbouncer_line> databases,
                          const std::vector<std::string>& users, const std::string& rules_path,
                          std::string_view rules);

/// Converts the authentication settings and passwords.
pgbouncer_logins convert_logins(pgbouncer_conversion& conversion,
                                std::span<const pgbouncer_line> databases,
                                const file_source& source);

void convert_tls(pgbouncer_conversion& conversion);

/// Converts the settings of the process: its sockets, PID file, log, console and peers.
void convert_process(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> peers);

}  // namespace pgtorii::config
