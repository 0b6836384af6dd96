#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "ha/view/evidence.hpp"

#include <optional>
#include <string>

namespace pgtorii::admin::problems {

/// Reports that backend_discovery has failed. `failure` is its error, or empty after a success.
std::optional<problem> find_failed_discovery(const configuration& conf, const std::string& failure);

/// Explains why a discovered server that responds is not used as a standby. `primary` may be null.
std::optional<problem> find_unverified_standby(const ha::server_evidence& server,
                                               const ha::server_evidence* primary);

}  // namespace pgtorii::admin::problems
