#pragma once

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii import-pgbouncer FILE`: converts a pgbouncer.ini and writes the pgpool.conf to `out`.
/// Optionally also writes pool_hba.conf and pool_passwd. `arguments` are the words after the
/// subcommand. Returns the exit code; if it is not 0, nothing has been written to `out`. Not
/// thread-safe, because it uses getopt.
int run_import_pgbouncer(std::span<const std::string> arguments, std::ostream& out,
                         std::ostream& terminal);

}  // namespace pgtorii::admin
