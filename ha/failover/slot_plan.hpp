#pragma once

#include "ha/orders/slot_order.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <map>
#include <string>
#include <vector>

/// Which replication slots each server should have.
///
/// node_record::slot_name is the slot that a node has on the primary. A slot of that name on
/// another standby is a *copy*, and stays one after a promotion until the node follows. In the
/// record, a copy is a created_slot without a standby, so that it is dropped unless is_kept_copy().
namespace pgtorii::ha {

/// The replication slots of each server, by node ID. It has only servers that answered as the
/// primary or as a standby.
using slot_surveys = std::map<int, slot_survey>;

/// Whether pgtorii, and not a script or another manager, is responsible for the slots.
bool manages_slots(const failover_config& rules);

/// Returns the node that has this slot_name, or -1.
int slot_owner(const cluster_record& record, const std::string& name);

/// Updates node_record::slot_name. A cascading standby has none; the primary has the name that it
/// would use as a standby.
void learn_slot_names(cluster_record& record, const cluster_evidence& observed,
                      const slot_surveys& surveys);

/// Whether this replication slot is a copy that is still needed, and so is advanced, not dropped.
bool is_kept_copy(const cluster_record& record, const cluster_evidence& observed,
                  const failover_config& rules, const created_slot& slot);

/// Enters a replication slot in the record, or updates its entry.
void record_slot(cluster_record& record, created_slot slot);

/// Returns the changes to the replication slots of a surveyed node, and enters its copies in the
/// record.
std::vector<slot_change> plan_slots(cluster_record& record, const cluster_evidence& observed,
                                    const failover_config& rules, const slot_surveys& surveys,
                                    int node);

/// Returns the copies on a standby to drop when pgtorii stops: those that would retain WAL without
/// a limit, unless an absent server needs them.
std::vector<slot_change> plan_release(const cluster_record& record, const slot_surveys& surveys,
                                      int node);

}  // namespace pgtorii::ha
