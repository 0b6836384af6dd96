#pragma once

#include "admin/problems/problem.hpp"
#include "core/reload/reload_result.hpp"

#include <optional>
#include <string>
#include <vector>

namespace pgtorii::admin::problems {

/// Reports changed certificates and passwords that are not in effect.
std::vector<problem> find_secret_problems(const core::secret_failures& failures);

/// Reports a pcp.conf that exists and cannot be read. Blocks; any thread.
std::optional<problem> find_unreadable_pcp_conf(const std::string& path);

}  // namespace pgtorii::admin::problems
