#pragma once

#include "core/options/command_line.hpp"

#include <span>
#include <stdexcept>
#include <string>

namespace pgtorii::admin {

/// A call that makes no sense: usage goes to standard error, exit 1.
class bad_usage : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// Reads the arguments, the program's name first. Options may stand before or behind the verb, be
/// abbreviated and be joined, as getopt_long does it for Pgpool-II. Throws bad_usage. Not for
/// several threads at once. Only as the first word "init", "rejoin", "route", "passwd",
/// "upgrade-config" and "import-pgbouncer" are verbs, with options of their own.
core::command_line parse_command_line(std::span<const char* const> arguments,
                                      const core::surroundings& around);

/// The line of --version. It begins with the words that scripts look for.
std::string version_text();

}  // namespace pgtorii::admin
