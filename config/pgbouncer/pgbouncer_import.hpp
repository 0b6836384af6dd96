#pragma once

#include "config/auth/ident_map.hpp"
#include "config/auth/pool_hba.hpp"
#include "config/pgbouncer/pgbouncer_files.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace pgtorii::config {

struct pgbouncer_import_options {
    /// If not empty, only the [databases] entries on the servers of these are imported.
    std::vector<std::string> databases{};
    std::string pool_passwd = "pool_passwd";  ///< The value to write to pgpool.conf.
    /// pgtorii runs from the result, and takes PgBouncer's place; no file is written.
    bool is_direct = false;
    /// Values that replace those in [pgbouncer].
    std::map<std::string, std::string> overrides{};
};

/// The loaded equivalents of pool_hba.conf, pool_ident.conf and pool_passwd.
struct pgbouncer_access {
    pool_hba hba;
    ident_maps maps;
    pool_passwd passwords;
    std::vector<std::string> files;  ///< The paths from which they come.
    std::string process_user;        ///< The setting `user`.
};

/// The pgtorii files that replace PgBouncer's.
struct pgbouncer_import {
    std::string conf;                        ///< pgpool.conf; empty when there are errors.
    std::string hba;                         ///< pool_hba.conf
    std::vector<password_change> passwords;  ///< For pool_passwd.
    std::string auth_file;                   ///< Its path, or empty.
    /// The result of loading `conf`. The places and diagnostics refer to PgBouncer's files.
    load_outcome loaded;
    std::shared_ptr<const pgbouncer_access> access;  ///< Null when there are errors.

    bool has_errors() const { return loaded.has_errors(); }
};

/// Converts a pgbouncer.ini and the files that it names, and loads the result. No password appears
/// in `conf` or in a diagnostic.
pgbouncer_import import_pgbouncer(const std::string& path, const pgbouncer_import_options& options,
                                  const file_source& source = file_source::of_disk());

}  // namespace pgtorii::config
