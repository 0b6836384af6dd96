#pragma once

#include "config/parameters/settings.hpp"
#include "core/links/link_pool.hpp"
#include "routing/written_table_clock.hpp"

namespace pgtorii::core {

/// What the settings allow of server connections.
turn_limits turn_limits_of(const config::settings& settings);
routing::written_table_clock::limits table_limits_of(const config::settings& settings);

}  // namespace pgtorii::core
