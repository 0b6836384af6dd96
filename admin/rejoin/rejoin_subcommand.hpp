#pragma once

#include <iosfwd>
#include <span>
#include <string>

namespace pgtorii::admin {

/// `pgtorii rejoin`. `out` gets the chosen action, `terminal` progress and errors. Returns the exit
/// status that rejoin::help describes. As root, it gives up its privileges for good.
int run_rejoin(std::span<const std::string> arguments, std::ostream& out, std::ostream& terminal);

}  // namespace pgtorii::admin
