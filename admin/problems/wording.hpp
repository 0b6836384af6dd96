#pragma once

#include "admin/problems/configuration.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin::problems {

/// A server's words, cut to what a line can have.
std::string shortened(const std::string& words);

/// A name as SQL has it: in double quotes.
std::string sql_name(std::string_view name);

/// The command that puts a user's password into pool_passwd.
std::string passwd_call(const configuration& of, std::string_view user);

/// Under a cluster manager, replaces the sentences of `hint` that recommend pgtorii rejoin.
std::string hint_for_manager(const configuration& of, std::string_view hint);

}  // namespace pgtorii::admin::problems
