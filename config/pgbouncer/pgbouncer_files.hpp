#pragma once

#include "config/auth/auth_lines.hpp"
#include "config/auth/pool_passwd.hpp"
#include "config/load/load.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// Parses PgBouncer's files: pgbouncer.ini, its connection strings, and userlist.txt.
/// Source: PgBouncer, config; and its parser for undocumented behavior.
namespace pgtorii::config {

/// A line `name = value`.
struct ini_entry {
    std::string section;
    std::string name;
    std::string value;  ///< Trimmed. It may contain a password.
    std::string file;
    std::size_t line = 0;
};

struct ini_file {
    std::vector<ini_entry> entries;
    std::vector<diagnostic> diagnostics;  ///< An error means that PgBouncer rejects the file too.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Reads a pgbouncer.ini and its includes. Relative paths are resolved from the directory of
/// `path`, whereas PgBouncer uses its working directory. Any input is safe. The overall limits are
/// 4 MiB, 20,000 entries, 1,000 files, an include depth of 10, and 100 diagnostics.
ini_file read_ini(const std::string& path, const file_source& source = file_source::of_disk());

/// Resolves `name` relative to the directory of `file`.
std::string path_beside(const std::string& file, std::string_view name);

struct connection_option {
    std::string name;
    std::string value;
};

/// Parses a string such as "host=db1 password='it''s'". Returns nullopt if it is malformed.
std::optional<std::vector<connection_option>> parse_connection_string(std::string_view text);

/// Converts a password, MD5 hash or SCRAM verifier from PgBouncer's format to that of pool_passwd.
secret pool_passwd_field_of(std::string_view text);

struct userlist {
    std::vector<std::string> names;  ///< All users, including those without a password.
    /// In pool_passwd format; clear text has the prefix TEXT.
    std::vector<password_change> entries;
    std::vector<diagnostic> diagnostics;
};

/// Parses PgBouncer's auth_file, whose lines are "user" "secret". An unusable line causes a warning
/// with its number, never its text. The limits are those of PgBouncer, and 100 diagnostics.
userlist read_userlist(const std::string& name, std::string_view text);

}  // namespace pgtorii::config
