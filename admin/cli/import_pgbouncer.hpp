#pragma once

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii import-pgbouncer FILE`: writes a pgpool.conf made of a pgbouncer.ini to `out`, and with
/// options pool_hba.conf and pool_passwd, too. `arguments` are the words after the subcommand.
/// Returns the exit code; when it is not 0, nothing has been written to `out`. Not for several
/// threads at once (getopt).
int run_import_pgbouncer(std::span<const std::string> arguments, std::ostream& out,
                         std::ostream& terminal);

}  // namespace pgtorii::admin
