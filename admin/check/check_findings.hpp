#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/problems/wording.hpp"
#include "config/load/load.hpp"

#include <string>
#include <string_view>

/// How the findings of `pgtorii check` are worded.
namespace pgtorii::admin::check {

/// A finding on a file or a server. Control characters of its texts become escapes, so texts of
/// servers may be part of them. `place`: a path, or place_of().
config::diagnostic finding(config::severity level, std::string place, std::string_view message,
                           std::string_view hint);

/// "node 1 (db1:5432)".
std::string place_of(const ha::node_config& node);

/// Why an attempt has failed: the server's own words, or those of the connection's error.
std::string cause_of(const ha::observation& seen);

/// Returns a problem as a finding on its node, or else on `file`.
config::diagnostic as_finding(const configuration& of, const problems::problem& what,
                              const std::string& file);

/// The same for several problems, with pgpool.conf as the file.
std::vector<config::diagnostic> as_findings(const configuration& of,
                                            const std::vector<problems::problem>& all);

using problems::passwd_call;
using problems::shortened;
using problems::sql_name;

}  // namespace pgtorii::admin::check
