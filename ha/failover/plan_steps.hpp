#pragma once

#include "ha/failover/plan_runner.hpp"

namespace pgtorii::ha {

/// A failover up to the choice of the candidate.
class failover_steps : plan_runner {
public:
    using plan_runner::plan_runner;

    bool begin_if_lost();
    /// Stops all writes to the old primary.
    bool close();
    /// Chooses the server that replaces the old primary.
    bool choose();

private:
    bool are_standbys_advancing();
    bool is_server_returning();
    bool choose_named();
    candidate choose_standby(bool needs_replay);
    std::string reason_to_wait(int node);
    bool wait_for_candidate(const candidate& standby, const candidate& promoted);

    // Cutting the standbys off from the old primary ("sealing"), and copying missing WAL between
    // them. Defined in sealing_steps.cpp.
    bool needs_seal(const server_evidence& server) const;
    bool begin_sealing();
    bool begin_fetching(wal_transfer transfer);
    bool is_fetching_wal();
};

/// A switchover up to the promotion.
class switchover_steps : plan_runner {
public:
    using plan_runner::plan_runner;

    /// Checks the preconditions, without changing anything.
    bool check();
    /// Waits for the open transactions on the old primary to end.
    bool leave();
    /// Asks Patroni to perform the switchover.
    bool delegate();
    bool catch_up();
    /// Waits until the other standbys are repointed to the candidate.
    bool gather();
    /// Restarts the old primary as a standby.
    bool restart();
    std::string objection_to_switchover() const;

private:
    std::vector<const server_evidence*> standbys_to_repoint() const;
    std::string synchronous_objection(bool counts_old_primary) const;
    bool has_replayed_target();
    bool cancel_on_timeout();

    // Restarting the old primary as a standby. Defined in demotion_steps.cpp.
    std::string name_after_demotion() const;
    std::string objection_to_demotion() const;
    bool begin_demotion();
    bool await_restart(const server_evidence& old);
    bool await_shutdown_checkpoint(const server_evidence& old);
    bool is_candidate_ready() const;
};

/// Fencing and promotion, which end both a failover and a switchover.
class promotion_steps : plan_runner {
public:
    using plan_runner::plan_runner;

    bool fence();
    bool promote();

private:
    bool is_unprepared() const;
    bool guard_archives(const server_evidence& next);
    bool end_script(const server_evidence& next);
    bool await_promotion(const server_evidence& next);
    bool give_up_candidate(const std::string& why);
};

}  // namespace pgtorii::ha
