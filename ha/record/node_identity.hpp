#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_config.hpp"

namespace pgtorii::ha {

/// Makes what is recorded about a server follow it to another node id, and records the configured
/// identities. A new identity under an old id is taken for a renamed server. Servers that were
/// removed move behind the configured ones. Returns whether an id has changed.
bool renumber_nodes(cluster_record& record, const cluster_config& config);

/// Clears the entry of each ID that a discovered server has left or taken. Call it before
/// renumber_nodes(). If the entry was that of the primary, cluster_record::primary becomes -1.
void reset_discovered_nodes(cluster_record& record, const cluster_config& config);

}  // namespace pgtorii::ha
