#pragma once

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii upgrade-config OLD`: converts an old pgpool.conf and writes it to `out`. `arguments`
/// are the words after the subcommand. Returns the exit code; when it is not 0, nothing has been
/// written to `out`.
int run_upgrade_config(std::span<const std::string> arguments, std::ostream& out,
                       std::ostream& terminal);

}  // namespace pgtorii::admin
