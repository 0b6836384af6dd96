#pragma once

#include "ha/view/cluster_view.hpp"

#include <string_view>

/// Pgpool-II's words for states of nodes: SHOW, PCP and log lines print them.
namespace pgtorii::admin {

inline std::string_view word_of(ha::node_status status)
{
    switch (status) {
    case ha::node_status::unused: return "unused";
    case ha::node_status::waiting: return "waiting";
    case ha::node_status::up: return "up";
    case ha::node_status::down: return "down";
    case ha::node_status::quarantine: return "quarantine";
    }
    return "unused";
}

inline std::string_view word_of(ha::node_role role)
{
    switch (role) {
    case ha::node_role::primary: return "primary";
    case ha::node_role::standby: return "standby";
    case ha::node_role::unknown: return "unknown";
    }
    return "unknown";
}

/// For REST; empty of a node that is not down.
inline std::string_view word_of(ha::down_reason why)
{
    switch (why) {
    case ha::down_reason::none: return "";
    case ha::down_reason::unreachable: return "unreachable";
    case ha::down_reason::administrator: return "detached";
    case ha::down_reason::second_primary: return "second primary";
    case ha::down_reason::stale_timeline: return "stale timeline";
    case ha::down_reason::foreign_system: return "foreign system";
    case ha::down_reason::replaced: return "replaced";
    case ha::down_reason::remembered: return "remembered";
    case ha::down_reason::failover: return "lost";
    case ha::down_reason::unverified: return "unverified";
    case ha::down_reason::duplicate: return "duplicate";
    }
    return "";
}

}  // namespace pgtorii::admin
