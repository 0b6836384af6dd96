#pragma once

#include "ha/failover/admin_requests.hpp"
#include "ha/failover/commit_alerts.hpp"
#include "ha/failover/standby_upkeep.hpp"
#include "ha/failover/synchronous_upkeep.hpp"

namespace pgtorii::ha {

struct switchover_preview {
    int node = -1;               ///< The candidate.
    bool is_switchover = false;  ///< The primary is running, and would hand over without loss.
    outcome refused{};
};

/// Makes every decision about the servers: takes the stored cluster_record, the results of probes
/// and actions, and administrators' requests, and returns the next record and actions. It uses no
/// socket, timer or clock.
///
/// All state that safety depends on is in the record. The other members are timers and running
/// actions, so a new machine can continue from any stored record, in this process or in another.
///
/// Each step is checked by is_legal_transition(). A candidate is chosen on probes that began after
/// the last session stopped writing and the standbys were sealed (cut off from the old primary).
class failover_machine {
public:
    /// Ignores answers to probes that began before `since`: the record may be newer than those.
    /// With `is_observer` it tracks the standbys and finds a first primary, and does nothing else.
    failover_machine(cluster_record stored, clock::time_point since, bool is_observer = false);

    /// The option -D: servers that all have another system identifier start a new record.
    void allow_new_cluster() { tracking_.allows_new_cluster = true; }
    /// These take effect at the next step().
    void on_request(const admin_request& request) { requests_.push_back({.request = request}); }
    void on_result(std::uint64_t order, order_result result);

    /// Makes the decisions that are due. Call it after each probe, result and request, and at
    /// decision::wake_at.
    decision step(cluster_evidence observed, const cluster_config& config, moment when);

    const cluster_record& record() const { return shared_.record; }
    /// Whether a failover or switchover is under way and not blocked.
    bool is_in_progress() const { return is_plan_running(record()); }
    /// Predicts the outcome of promoting `node`, or the best standby if that is -1. Omits the
    /// checks that need further queries.
    switchover_preview preview(int node, const cluster_evidence& observed,
                               const cluster_config& config, moment when) const;

private:
    switchover_preview preview_best(const cluster_evidence& observed, const cluster_config& config,
                                    moment when) const;
    std::vector<running_order> take_ended_orders();
    void run_parts(const machine_part& step, bool compares_histories);

    machine_part::shared_state shared_;
    /// No step has run yet.
    bool is_new_ = true;
    primary_tracking::part_state tracking_;
    node_states::part_state nodes_;
    admin_requests::part_state requests_;
    plan_runner::part_state plan_;
    standby_upkeep::part_state standbys_;
    synchronous_upkeep::part_state synchronous_;
    slot_upkeep::part_state slots_;
    commit_alerts::part_state alerts_;
};

}  // namespace pgtorii::ha
