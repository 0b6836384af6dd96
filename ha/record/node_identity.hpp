#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_config.hpp"

namespace pgtorii::ha {

/// Moves the entry of each server to its current node ID, and records the configured identities. A
/// new identity under an old ID is treated as a renamed server. Removed servers are placed after
/// the configured ones. Returns whether an ID has changed.
bool renumber_nodes(cluster_record& record, const cluster_config& config);

/// Clears the entry of each ID that a discovered server has left or taken. Call it before
/// renumber_nodes(). If the entry was that of the primary, cluster_record::primary becomes -1.
void reset_discovered_nodes(cluster_record& record, const cluster_config& config);

}  // namespace pgtorii::ha
