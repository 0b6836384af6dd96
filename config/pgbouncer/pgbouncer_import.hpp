#pragma once

#include "config/pgbouncer/pgbouncer_files.hpp"

#include <string>
#include <vector>

namespace pgtorii::config {

struct pgbouncer_import_options {
    /// The [databases] entries whose servers form the cluster. If empty, choose_cluster() decides.
    std::vector<std::string> databases{};
    std::string pool_passwd = "pool_passwd";  ///< The value to write to pgpool.conf.
};

/// The pgtorii files that replace PgBouncer's.
struct pgbouncer_import {
    std::string conf;                        ///< pgpool.conf; empty when there are errors.
    std::string hba;                         ///< pool_hba.conf
    std::vector<password_change> passwords;  ///< For pool_passwd.
    /// Errors, and warnings about settings without an equivalent. Notices appear only in `conf`.
    std::vector<diagnostic> diagnostics;

    bool has_errors() const { return any_error(diagnostics); }
};

/// Converts a pgbouncer.ini and the files that it names. No password appears in `conf` or in a
/// diagnostic.
pgbouncer_import import_pgbouncer(const std::string& path, const pgbouncer_import_options& options,
                                  const file_source& source = file_source::of_disk());

}  // namespace pgtorii::config
