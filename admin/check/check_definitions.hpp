#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "core/login/login_rules.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Opens a connection to each distinct host of the database definitions, but does not log in.
/// Reports the hosts that fail, and each auth_user that has no usable password.
std::vector<config::diagnostic> check_definitions(const configuration& conf,
                                                  const core::login_rules& users);

}  // namespace pgtorii::admin::check
