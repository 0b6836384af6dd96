#pragma once

#include "core/session/parts/stage_parts.hpp"

// Chooses the node for the reads that the routing rules allow on a standby.

namespace pgtorii::core {

/// Returns true if reads may go to `node`, according to the cluster view and this session.
bool is_fit(cluster_context& cluster, const lease& lease, int node);
/// Sets unit_way::reader_node to the session's load balance node. If that lacks the needed ticket,
/// another standby may serve this transaction. Returns false if the chosen node lacks it.
bool choose_reader(route_parts session);
/// Returns true if a read for which no standby is current waits instead of going to the primary.
bool waits_for_replay(route_parts session);
/// Returns true if the read that has been routed may run on this standby, because its own is full.
bool may_overflow_to(route_parts session, int node);

}  // namespace pgtorii::core
