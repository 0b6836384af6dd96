#pragma once

#include "config/auth/auth_lines.hpp"
#include "config/auth/pool_passwd.hpp"
#include "config/load/load.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// The forms of PgBouncer's files: pgbouncer.ini, the connection strings in it, and userlist.txt.
/// Source: PgBouncer, config; its parser, where the manual is silent.
namespace pgtorii::config {

/// A line `name = value`.
struct ini_entry {
    std::string section;
    std::string name;
    std::string value;  ///< Without blanks at its ends. It may hold a password.
    std::string file;
    std::size_t line = 0;
};

struct ini_file {
    std::vector<ini_entry> entries;
    std::vector<diagnostic> diagnostics;  ///< An error: PgBouncer does not load the file either.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Reads a pgbouncer.ini and what it includes. PgBouncer takes relative names from the directory in
/// which it was started; here they start at the directory of `path`. Any bytes are legal; bounds in
/// total: 4 MiB, 20,000 entries, 1,000 files, ten of them one within the other, 100 remarks.
ini_file read_ini(const std::string& path, const file_source& source = file_source::of_disk());

/// `name`, from the directory of `file` if it is relative.
std::string path_beside(const std::string& file, std::string_view name);

struct connection_option {
    std::string name;
    std::string value;
};

/// Takes "host=db1 password='it''s'" apart. Returns nullopt if it is none.
std::optional<std::vector<connection_option>> parse_connection_string(std::string_view text);

struct userlist {
    std::vector<std::string> names;        ///< Of all users, also of those without a secret.
    std::vector<password_change> entries;  ///< As pool_passwd has them, passwords in clear as TEXT.
    std::vector<diagnostic> diagnostics;
};

/// Reads PgBouncer's auth_file: lines of "user" "secret". What can't be taken over is a warning
/// that names the line, never its text. Bounds: as PgBouncer's own, and 100 remarks.
userlist read_userlist(const std::string& name, std::string_view text);

}  // namespace pgtorii::config
