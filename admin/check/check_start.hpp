#pragma once

#include "admin/check/check_commands.hpp"
#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "core/options/command_line.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Reports what would prevent this user from starting pgtorii on this host: files that it can't
/// create, ports that are taken, the watchdog's node id. Creates nothing, and listens nowhere.
std::vector<config::diagnostic>
check_start(const configuration& conf, const core::command_line& call, const process_user& account);

}  // namespace pgtorii::admin::check
