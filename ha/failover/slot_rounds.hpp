#pragma once

#include "ha/failover/machine_part.hpp"
#include "ha/failover/slot_plan.hpp"

#include <set>
#include <tuple>

namespace pgtorii::ha {

/// Surveys the replication slots of all servers from time to time, and orders what plan_slots() and
/// adapt_standby_slots() make of the answers.
class slot_rounds : machine_part {
public:
    /// For each server: it can be surveyed; it is the primary; it has to follow; its WAL receiver.
    using topology = std::vector<std::tuple<bool, bool, bool, int>>;
    struct memory {
        slot_surveys surveys;
        clock::time_point begun{};  ///< The last round.
        std::uint64_t epoch = 0;    ///< At that time.
        topology servers;           ///< At that time.
        bool are_slots_used = true;
        std::uint64_t cleared_epoch = 0;   ///< See clear_demoted_primary().
        std::set<int> failing;             ///< Nodes whose last change has failed.
        std::vector<std::string> missing;  ///< The last missing_standby_slots().
    };

    slot_rounds(const machine_part& step, memory& own) : machine_part(step), own_(own) {}

    /// For an order of the kind maintain_slots.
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

    memory& own_;
};

}  // namespace pgtorii::ha
