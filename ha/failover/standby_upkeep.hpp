#pragma once

#include "ha/failover/machine_part.hpp"

namespace pgtorii::ha {

/// Work on the servers after a failover or switchover has ended: undoing its changes, or repointing
/// the standbys.
class standby_upkeep : machine_part {
public:
    struct node_entry {
        clock::time_point retry_at{};  ///< When the next action on this server may start.
        int failure_count = 0;         ///< Consecutive failed actions.
        bool is_unfenced = false;      ///< It was made writable again; no probe has confirmed that.
        int sender = -1;               ///< The last server that it was seen to stream from.
        /// The first probe that found its sender not streaming while commits waited.
        std::optional<clock::time_point> sender_stalled_at{};
        /// When the cleanup after repointing may be tried next.
        clock::time_point finish_repointing_at{};
    };
    struct part_state {
        std::uint64_t epoch = 0;  ///< The epoch to which `nodes` applies.
        std::map<int, node_entry> nodes{};
        /// The previous primary_conninfo of each standby in cluster_record::moved. These are not in
        /// the record, because they may contain passwords.
        std::map<int, std::string> conninfos{};
    };

    standby_upkeep(const machine_part& step, part_state& saved) : machine_part(step), state_(saved)
    {
    }

    /// Call it for every action on a server that has ended.
    void on_result(const running_order& ended, bool was_awaited);
    void update();
    /// Returns true while the changes of a canceled failover or switchover are being undone.
    bool is_undoing() const;

private:
    void undo_demotions();
    void undo_changes();
    /// Lets standbys that a failover has cut off stream again.
    void remove_seals();
    void repair_cascades();
    bool is_sender_stalled(node_entry& standby, const server_evidence& sender);
    void repoint_standbys();
    void finish_repointing(const server_evidence& standby);
    void run_follow_commands();
    bool may_retry(const server_evidence& server);
    void end_command(const running_order& ended);
    void end_order(const running_order& ended);
    void report_failure(const failover_order& order, const order_result& result);
    std::vector<std::string> slots_of(int standby, int node) const;

    part_state& state_;
};

}  // namespace pgtorii::ha
