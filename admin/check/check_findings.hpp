#pragma once

#include "admin/check/check_facts.hpp"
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

/// A server's words, cut to what a line can have.
std::string shortened(const std::string& words);

/// Why an attempt has failed: the server's own words, or those of the connection's error.
std::string cause_of(const ha::observation& seen);

/// A name as SQL has it: in double quotes.
std::string sql_name(std::string_view name);

/// The command that puts a user's password into pool_passwd.
std::string passwd_call(const configuration& of, std::string_view user);

}  // namespace pgtorii::admin::check
