#pragma once

#include "admin/init/init_survey.hpp"

#include <string>
#include <string_view>
#include <vector>

/// `pgtorii init`: host names and node names.
namespace pgtorii::admin::init {

/// Returns the host names that resolve to a numeric address, according to a reverse lookup. The
/// name without its domain comes first if `example` has no domain either. Blocks.
std::vector<std::string> host_names_of(const std::string& numeric, std::string_view example);

/// Returns a unique backend_application_name for each server: its own if no other has the same.
std::vector<std::string> node_names_of(const survey& cluster);

}  // namespace pgtorii::admin::init
