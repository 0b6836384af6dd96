#pragma once

#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <string>
#include <vector>

namespace pgtorii::ha {

/// Returns the value of synchronous_standby_names that synchronous_mode writes for these nodes.
std::string setting_for(const std::vector<const server_evidence*>& standbys,
                        const failover_config& config);

/// Extends the record to also cover commits under `setting`. This can add synchronous standbys and
/// lower the number of confirmations.
void extend_sync_record(cluster_record& record, const cluster_evidence& observed,
                        const std::string& setting);

/// Makes the record describe `setting` alone. All commits under other values lie below
/// `minimum_lsn`.
void replace_sync_record(cluster_record& record, const cluster_evidence& observed,
                         const std::string& setting, std::uint64_t minimum_lsn);

/// Returns true if the record has exactly the standbys and the count that its setting implies.
bool is_record_exact(const cluster_record& record, const cluster_evidence& observed);

}  // namespace pgtorii::ha
