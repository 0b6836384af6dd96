#pragma once

#include "config/pgbouncer/pgbouncer_files.hpp"

#include <string>
#include <vector>

namespace pgtorii::config {

struct pgbouncer_import_options {
    /// Lines of [databases] whose servers are to be the cluster; none: see choose_cluster.
    std::vector<std::string> databases{};
    std::string pool_passwd = "pool_passwd";  ///< As pgpool.conf is to name it.
};

/// What pgtorii needs in the place of PgBouncer's files.
struct pgbouncer_import {
    std::string conf;                        ///< pgpool.conf; empty when there are errors.
    std::string hba;                         ///< pool_hba.conf
    std::vector<password_change> passwords;  ///< For pool_passwd.
    /// Errors, and warnings on what has no counterpart. Notices are in the text of pgpool.conf
    /// only.
    std::vector<diagnostic> diagnostics;

    bool has_errors() const { return any_error(diagnostics); }
};

/// Reads a pgbouncer.ini and the files that it names, and writes for pgtorii what they say. No
/// password is in `conf` or in a remark.
pgbouncer_import import_pgbouncer(const std::string& path, const pgbouncer_import_options& options,
                                  const file_source& source = file_source::of_disk());

}  // namespace pgtorii::config
