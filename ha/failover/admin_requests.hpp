#pragma once

#include "ha/failover/plan_runner.hpp"
#include "ha/failover/slot_upkeep.hpp"

namespace pgtorii::ha {

/// Handles pcp_detach_node, pcp_attach_node, pcp_promote_node, and pausing automatic failover.
class admin_requests : machine_part {
public:
    struct pending_request {
        admin_request request;
        /// When the request was first processed.
        std::optional<clock::time_point> since{};
    };
    using part_state = std::vector<pending_request>;

    admin_requests(const machine_part& step, part_state& saved, node_states& nodes,
                   plan_runner& plan, slot_upkeep& slots)
        : machine_part(step),
          state_(saved),
          nodes_(nodes),
          plan_(plan),
          slots_(slots)
    {
    }

    void process_requests();

private:
    bool process_request(const admin_request& request, clock::time_point since);
    outcome set_paused(bool is_paused);
    void update_pause_event();
    std::optional<outcome> attach(const server_evidence& server, clock::time_point since);

    part_state& state_;
    node_states& nodes_;
    plan_runner& plan_;
    slot_upkeep& slots_;
};

}  // namespace pgtorii::ha
