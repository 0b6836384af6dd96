#pragma once

#include "config/parameters/definitions.hpp"
#include "config/pgbouncer/pgbouncer_files.hpp"

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

/// A line of the section [databases], [users] or [peers].
struct pgbouncer_line {
    const ini_entry* entry = nullptr;  ///< Not null.
    std::map<std::string, std::string, std::less<>> options;

    const std::string& name() const { return entry->name; }
    /// Whether this is the entry "*", which applies to all names without an entry of their own.
    bool is_fallback() const { return entry->name == database_definition::fallback_name; }
    /// Returns the value of an option, or an empty string.
    std::string_view option(std::string_view name) const;
    /// Returns the database name on the servers; "*" for the fallback entry.
    std::string_view server_dbname() const;
    /// Returns the server_host::key() of each host.
    std::vector<std::string> server_keys() const;
};

/// Returns the lines of a section that have valid syntax. The last line for a name wins.
std::vector<pgbouncer_line> lines_of_section(const ini_file& file, std::string_view section);

/// Returns the entry that serves `name`, which may be the fallback, or null.
const pgbouncer_line* find_database_line(std::span<const pgbouncer_line> databases,
                                         std::string_view name);

}  // namespace pgtorii::config
