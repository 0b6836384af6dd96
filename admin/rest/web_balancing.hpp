#pragma once

#include "config/parameters/settings.hpp"
#include "core/statistics/session_stats.hpp"

#include <boost/json/object.hpp>

namespace pgtorii::admin {

/// Returns the standbys' share of the server time, and the reasons that have kept reads on the
/// primary, with suggestions. This is the object LoadBalancing of openapi.json.
boost::json::object load_balancing_of(const config::settings& settings,
                                      const core::server_time_period& recent);

}  // namespace pgtorii::admin
