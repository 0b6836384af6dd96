#pragma once

#include "ha/failover/machine_part.hpp"
#include "ha/failover/slot_plan.hpp"

#include <set>
#include <tuple>

namespace pgtorii::ha {

/// Periodically reads the replication slots of all servers, and orders the changes that
/// plan_slots() and adapt_standby_slots() compute.
class slot_rounds : machine_part {
public:
    /// For each server: whether it can be surveyed, is the primary, and must be repointed; and the
    /// PID of its WAL receiver.
    using topology = std::vector<std::tuple<bool, bool, bool, int>>;
    struct part_state {
        slot_surveys surveys;
        clock::time_point begun{};  ///< The start of the last round.
        std::uint64_t epoch = 0;    ///< As of the last round.
        topology servers;           ///< As of the last round.
        bool are_slots_used = true;
        /// The last epoch in which the demoted primary's slots were recorded for dropping.
        std::uint64_t cleared_epoch = 0;
        std::set<int> failing;  ///< Nodes whose last change has failed.
        /// The names in synchronized_standby_slots that had no slot in the last round.
        std::vector<std::string> missing;
    };

    slot_rounds(const machine_part& step, part_state& saved) : machine_part(step), state_(saved) {}

    /// Handles the result of reading or changing one server's slots.
    void on_result(const running_order& ended);
    void update();

private:
    bool can_survey(const server_evidence& server) const;
    void begin_round();
    void end_round(slot_surveys surveys);
    void clear_demoted_primary(const slot_surveys& surveys);
    void log_change(int node, const slot_change& change);
    void report_setting(int node, const standby_slots_change& change);
    void report_missing(const slot_survey& primary);

    part_state& state_;
};

}  // namespace pgtorii::ha
