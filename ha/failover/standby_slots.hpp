#pragma once

#include "ha/orders/slot_order.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <optional>
#include <string>
#include <vector>

/// synchronized_standby_slots: the physical slots that logical failover slots wait for.
namespace pgtorii::ha {

/// Returns the change that the setting needs on this server, or nullopt. A primary must wait
/// neither for its own slot nor for a former primary that has not returned. A standby gets the
/// administrator's value back.
std::optional<standby_slots_change> adapt_standby_slots(const cluster_record& record,
                                                        const cluster_evidence& observed,
                                                        const slot_survey& server);

/// Returns the listed slots that do not exist, and that no standby will get by following.
std::vector<std::string> missing_standby_slots(const cluster_record& record,
                                               const slot_survey& primary);

}  // namespace pgtorii::ha
