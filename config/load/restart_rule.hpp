#pragma once

#include "config/parameters/parameter.hpp"

#include <algorithm>
#include <array>
#include <string_view>

namespace pgtorii::config {

/// Returns true if a change of this parameter takes effect only at a restart.
inline bool needs_restart(const settings& running, const parameter& row)
{
    // pgtorii keeps these at a reload only because Pgpool-II does. PgBouncer applies them.
    constexpr std::array<std::string_view, 4> reloaded_by_pgbouncer{
        "authentication_timeout", "connection_cache", "connection_life_time", "ssl"};
    return row.context == context::restart &&
           !(running.is_from_pgbouncer_ini &&
             std::ranges::contains(reloaded_by_pgbouncer, row.name));
}

}  // namespace pgtorii::config
