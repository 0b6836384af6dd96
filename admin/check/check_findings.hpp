#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/problems/wording.hpp"
#include "config/load/load.hpp"

#include <string>
#include <string_view>

/// Formats the findings (errors, warnings and notices) of `pgtorii check`.
namespace pgtorii::admin::check {

/// Returns a finding about a file or a server. Control characters are escaped, so the message and
/// the hint may include text from a server. `place` is a path or the result of place_of().
config::diagnostic finding(config::severity level, std::string place, std::string_view message,
                           std::string_view hint);

/// Returns why a probe failed: the server's error message, or else the connection error.
std::string cause_of(const ha::observation& observed);

/// Converts a problem, as `pgtorii status` lists it, to a finding of `pgtorii check`. The finding
/// names the problem's node, or `file` if it has none.
config::diagnostic as_finding(const configuration& conf, const problems::problem& item,
                              const std::string& file);

/// Calls as_finding() for each problem, with pgpool.conf as the file.
std::vector<config::diagnostic> as_findings(const configuration& conf,
                                            const std::vector<problems::problem>& all);

using problems::passwd_command;
using problems::place_of;
using problems::shortened;
using problems::sql_name;

}  // namespace pgtorii::admin::check
