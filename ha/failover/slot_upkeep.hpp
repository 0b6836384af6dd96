#pragma once

#include "ha/failover/machine_part.hpp"
#include "ha/failover/slot_rounds.hpp"

namespace pgtorii::ha {

/// Keeps the replication slots in line with the roles of the servers.
class slot_upkeep : machine_part {
public:
    struct slot_check {
        clock::time_point due{};
        /// Whether the slot was obsolete, and whether its standby was streaming, at the last check.
        std::pair<bool, bool> state{};
    };
    struct part_state {
        std::map<std::pair<int, std::string>, slot_check> slot_checks;  ///< By node and name.
        slot_rounds::part_state rounds;
    };

    slot_upkeep(const machine_part& step, part_state& saved) : machine_part(step), state_(saved) {}

    /// Call it for every action on a server that has ended.
    void on_result(const running_order& ended);
    void update();
    /// Records the replication slot that pgtorii rejoin has created for this standby.
    outcome adopt_slot(int standby);

private:
    void claim_copy(const running_order& ended);
    void drop_obsolete_slots();
    bool is_obsolete(const created_slot& slot) const;

    part_state& state_;
};

}  // namespace pgtorii::ha
