#pragma once

#include "ha/failover/failover_candidate.hpp"
#include "ha/failover/node_states.hpp"
#include "ha/failover/primary_tracking.hpp"

#include <set>

namespace pgtorii::ha {

/// Whether a failover or switchover is under way and not blocked.
bool is_plan_running(const cluster_record& record);

/// Begins and ends a failover or switchover (the *plan*), and runs its steps. The steps are in the
/// derived classes of plan_steps.hpp; each returns true if the plan has moved on.
class plan_runner : protected machine_part {
public:
    /// The progress of sealing a standby, which stops it from receiving WAL.
    enum class seal_state : std::uint8_t { ordered, sealed, has_no_sender };
    struct step_progress {
        clock::time_point begun{};
        /// The IDs of the actions on servers (`failover_order`) that this step waits for.
        std::vector<std::uint64_t> awaited{};
        std::optional<order_result> result{};  ///< The combined result; any failure prevails.
        clock::time_point ended{};             ///< When the last awaited action ended.
        /// The LSN that the candidate must reach in this step.
        std::uint64_t target_lsn = 0;
        int attempt_count = 0;
        std::optional<clock::time_point> demoted_at{};  ///< The old primary was seen as a standby.
        std::string seal{};                  ///< Marks the standbys that this step has sealed.
        std::map<int, seal_state> sealed{};  ///< By node.
        /// The nodes that were ordered to fetch WAL up to `target_lsn`.
        std::vector<int> fetched{};
        clock::time_point fetched_at{};
        std::string seal_failure{};  ///< The last error from sealing a standby.

        /// Returns the time from which probes show the effects of this step's actions.
        clock::time_point settled() const { return std::max(begun, ended); }
    };
    /// A candidate that pcp_promote_node has named.
    struct named_candidate {
        admin_request request;
        bool is_forced = false;  ///< The failover was blocked when the request arrived.
    };
    struct candidate_entry {
        clock::time_point retry_at{};  ///< When its promotion may be retried.
        /// The event number of the failover in which the candidate was found to have all
        /// synchronous commits.
        std::uint64_t safe_in_plan = 0;
        std::uint64_t safe_lsn = 0;  ///< The end of its WAL at that time.
        /// Since then no standby could confirm the old primary's commits.
        bool was_sealed = false;
        /// Why that finding was not a complete proof; empty if it was.
        std::string unproven{};
        /// The end of the old primary's last commit in a canceled switchover to this candidate. It
        /// is reset when that primary can commit again.
        std::uint64_t last_commit_lsn = 0;
    };
    /// The progress of fence_command, which an administrator can waive.
    enum class fence_state : std::uint8_t { due, succeeded, waived };
    struct part_state {
        step_progress step;
        clock::time_point plan_begun;
        std::optional<named_candidate> named{};
        std::vector<std::pair<std::uint64_t, outcome>> answers{};
        std::map<int, candidate_entry> candidates{};
        /// The primary_conninfo for the old primary. It is not stored, as it may have a password.
        std::string demotion_conninfo{};
        fence_state fencing = fence_state::due;  ///< Reset for each plan.
        /// The event number of the last failover that has cut a standby off from the old primary.
        std::uint64_t sealing_plan = 0;
        /// The sealed standbys whose restore_command must be guarded before the promotion.
        std::set<int> archive_readers{};
        std::string promotion_failure{};  ///< The last promotion error in this plan.
        /// When change_plan::awaits_old_primary was set, if this machine has set it.
        std::optional<clock::time_point> restart_permitted_at{};
    };

    plan_runner(const machine_part& step, part_state& saved, primary_tracking& tracking,
                node_states& nodes)
        : machine_part(step),
          state_(saved),
          step_(saved.step),
          tracking_(tracking),
          nodes_(nodes)
    {
    }
    /// Copies `plan`, but uses different probe results.
    plan_runner(const plan_runner& plan, const cluster_evidence& observed)
        : plan_runner(machine_part{plan, observed}, plan.state_, plan.tracking_, plan.nodes_)
    {
    }

    void resume();
    /// Takes the result of an action on a server. Returns true if the current step was waiting for
    /// it.
    bool on_result(const running_order& ended);
    /// Adopts the primary that Patroni has chosen.
    void follow_manager();
    void update();
    bool cancel_plan(const std::string& why);

    // Returns why pcp_promote_node is refused for this server, if it is. See promotion_request.cpp.
    outcome refuses_promotion(const server_evidence& server) const;
    /// Begins or redirects a failover or switchover, to promote the node that an administrator has
    /// named.
    void name_candidate(const admin_request& request);
    void send_answers();
    /// Lets the supervisor of the crashed primary start it again. See primary_restart.cpp.
    outcome permit_restart(int node);

protected:
    /// A script or a promotion that takes longer is shown as blocked.
    static constexpr std::chrono::seconds promotion_timeout{10};

    const server_evidence* planned_candidate() const
    {
        return observed_.find(record_.plan.candidate);
    }
    failover_record& plan_event();
    clock::time_point failed_at() const;
    bool may_replace_primary() const;
    bool is_demoted(const server_evidence& server) const;
    bool has_all_wal(const server_evidence& demoted) const;

    void begin(plan_step first, bool is_switchover, std::string cause);
    void enter(plan_step next);
    /// These start an action on a server or a script, and make the current step wait for it.
    void await(failover_order order);
    bool await_command(std::string parameter, const std::string& command);
    bool proceed_with_candidate(const server_evidence& next);
    /// Ends the failover with a server that is already writable as the new primary.
    bool adopt(const server_evidence& server);
    bool finish(const server_evidence& server);
    bool end_if_primary_is_back();
    bool follow_new_address(const server_evidence& leader);
    /// Answers pcp_promote_node, if it is waiting.
    void answer(outcome result);

    part_state& state_;
    step_progress& step_;
    primary_tracking& tracking_;

private:
    void note_seal(int node, const order_result& result);
    bool advance();
    std::string restart_obstacle(int node);
    void expire_restart();
    cluster_evidence evidence_for_step() const;
    void report_loss(const server_evidence& successor);  // loss_report.cpp
    wal_loss assess_loss(const server_evidence& successor);
    std::string describe_lost_features(const server_evidence& successor) const;

    node_states& nodes_;
};

}  // namespace pgtorii::ha
