#pragma once

#include "core/base/clock.hpp"
#include "ha/failover/failover_candidate.hpp"
#include "ha/failover/failover_order.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/record/primary_condition.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/refusal.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// What one step of failover_machine asks for. The record is stored before any of it is done.
struct decision {
    std::vector<failover_order> orders;
    std::vector<log_text> log;
    std::vector<std::pair<std::uint64_t, outcome>> answers;  ///< By admin_request::id.
    /// Each node is to be probed at this time or later.
    std::vector<std::pair<int, clock::time_point>> probes;
    clock::time_point wake_at = clock::time_point::max();
};

/// Makes every decision about the servers: takes the record, evidence, results and requests, and
/// returns the next record and actions. Knows no socket, timer or clock.
///
/// All that safety depends on is in the record. The other members are timers and orders under way,
/// so that a new machine can continue from any stored record, in this process or in another.
///
/// Invariants: only set_primary() changes the primary of a recorded history. An epoch names one
/// server, and the record holds it before that server is told to promote. A candidate is chosen on
/// probes that began after the last session stopped writing.
class failover_machine {
public:
    /// Ignores answers to probes that began before `since`: the record may be newer than those.
    /// With `is_observer` it tracks the standbys and finds a first primary, and does nothing else.
    failover_machine(cluster_record stored, clock::time_point since, bool is_observer = false);

    /// The option -D: servers that all have another system identifier start a new record.
    void allow_new_cluster() { may_start_anew_ = true; }
    /// These take effect at the next step().
    void on_request(const admin_request& asked) { requests_.push_back({.asked = asked}); }
    void on_result(std::uint64_t order, order_result how);

    /// To be called after each probe, result and request, and at decision::wake_at.
    decision step(cluster_evidence seen, const cluster_config& config, moment when);

    const cluster_record& record() const { return record_; }
    /// Whether a plan is under way and not blocked.
    bool is_at_work() const;

private:
    /// A server that has not answered a probe by then counts as unreachable.
    static constexpr std::chrono::seconds probe_patience{3};
    /// A script or a promotion that takes longer is shown as blocked.
    static constexpr std::chrono::seconds promotion_patience{10};

    struct pending_request {
        admin_request asked;
        std::optional<clock::time_point> since{};
    };
    struct running_order {
        failover_order order;
        std::string parameter{};  // of a command
        std::uint64_t event = 0;  // that ends with it
        std::optional<order_result> result{};
    };
    struct node_timers {
        clock::time_point changed_at{};  // its state or history
        clock::time_point retry_at{};    // of an order
        int failure_count = 0;           // of those
        bool is_unfenced = false;        // and a probe has yet to confirm it
        bool is_reserved = false;        // a publisher that was detached, until it serves again
        std::uint64_t safe_in_plan = 0;  // change_plan::event: it had all synchronous commits
        /// change_plan::end_lsn of its canceled switchover, while the old primary cannot commit.
        std::uint64_t last_commit_lsn = 0;
        std::optional<clock::time_point> streaming_since{};
        std::optional<clock::time_point> failed_back_at{};
    };
    /// The present step of the plan.
    struct step_progress {
        clock::time_point begun{};
        std::vector<std::uint64_t> awaited{};
        std::optional<order_result> result{};  // of all awaited orders; a failure prevails
        clock::time_point ended{};             // when the last of them ended
        std::uint64_t target_lsn = 0;
        int attempt_count = 0;
        std::optional<clock::time_point> demoted_at{};  // the old primary was seen as a standby
    };
    /// cluster_record::lsn, synchronous_set::confirmed_lsn and cluster_record::replicated_lsn
    struct wal_positions {
        std::uint64_t written;
        std::uint64_t confirmed;
        std::uint64_t replicated;
    };
    struct slot_check {
        clock::time_point due{};
        std::pair<bool, bool> state{};  // at the last check: it is obsolete; its standby streams
    };
    /// pcp_promote_node
    struct named_candidate {
        admin_request asked;
        bool is_forced = false;  // the failover was blocked when it came
    };

    const failover_config& rules() const { return config_.failover; }
    const server_evidence* primary() const { return seen_.find(record_.primary); }
    const server_evidence* planned() const { return seen_.find(record_.plan.candidate); }
    node_timers& timers(int node) { return timers_[node]; }

    // failover_machine.cpp
    void resume();
    void take_results();
    std::uint64_t give(failover_order order);
    void await(failover_order order);
    bool is_busy(int node, std::string_view parameter = {}) const;
    std::uint64_t run_command(std::string parameter, const std::string& command, int node,
                              int successor, int old_main, bool is_queued);
    bool is_fresh(const server_evidence& server, clock::time_point since);
    bool are_all_fresh(clock::time_point since);
    void poll(const server_evidence& server, clock::time_point since);
    bool has_passed(clock::time_point limit);
    int main_node(int including = -1) const;
    std::string place_of(int node) const;

    // failover_events.cpp
    void say(config::message_level level, std::string message, std::string detail = {},
             std::string hint = {});
    failover_record& add_event(std::string kind, int node, std::string cause);
    failover_record* find_event(std::uint64_t number);
    failover_record& plan_event();
    void block(failover_record& event, std::string message, std::string detail, std::string hint);
    void raise_alert(const std::string& kind, std::string message, std::string detail,
                     std::string hint);
    void clear_alert(const std::string& kind);
    std::string hint_to_promote(int node) const;
    void report_loss(const server_evidence& successor);

    // primary_tracking.cpp
    void forget_other_cluster();
    void find_first_primary();
    void assume_silent_primary();
    void start_history(const server_evidence& server);
    void set_primary(const server_evidence& server);
    void track_primary();
    void warn_of_external_standbys();
    void note_positions(const server_evidence& server);
    void store_positions();
    void watch_commits();
    void follow_manager();
    void check_restart();
    bool accepts_restore() const;
    void take_new_timeline(const server_evidence& server);
    primary_condition condition() const { return condition_of_primary(record_, seen_); }

    // node_states.cpp
    void set_state(int node, node_state next);
    void track_nodes();
    void track_standby(const server_evidence& server);
    bool seems_ahead(const server_evidence& standby) const;
    void track_writable(const server_evidence& server);
    void track_return(const server_evidence& server);
    bool may_fail_back(int node, bool streams);
    void degenerate(int node, node_state next, std::string kind, std::string cause);
    void fail_back(int node);
    void choose_fixed_primary();

    // admin_requests.cpp
    void take_requests();
    bool take_request(const admin_request& asked, clock::time_point since);
    void detach(int node);
    outcome set_paused(bool is_paused);
    void show_pause();
    std::optional<outcome> attach(const server_evidence& server, clock::time_point since);
    outcome refuses_promotion(const server_evidence& server) const;
    void name_candidate(const admin_request& asked);
    void answer(outcome how);

    // failover_steps.cpp
    bool advance();
    void begin(plan_step first, bool is_switchover, std::string cause);
    void enter(plan_step next);
    bool begin_if_lost();
    bool may_replace_primary() const;
    bool end_if_primary_is_back();
    bool close();
    bool are_standbys_moving();
    bool is_server_returning();
    bool choose();
    bool choose_named();
    bool is_fetching_wal();
    std::string reason_to_wait(int node);
    bool wait_for_candidate(const candidate& standby, const candidate& promoted);
    bool adopt(const server_evidence& server);
    bool finish(const server_evidence& server);
    bool call_off(const std::string& why);
    clock::time_point lost_at() const;

    // promotion_steps.cpp
    bool take_candidate(const server_evidence& next);
    bool fence();
    bool await_command(std::string parameter, const std::string& command);
    bool promote();
    bool end_script(const server_evidence& next);
    bool await_promotion(const server_evidence& next);
    bool give_up_candidate(const std::string& why);

    // switchover_steps.cpp
    std::vector<const server_evidence*> standbys_to_move() const;
    std::string objection_to_switchover() const;
    std::string synchronous_objection(bool counts_old_primary) const;
    bool check();
    bool leave();
    bool delegate();
    bool catch_up();
    bool gather();
    bool has_replayed_target();
    bool call_off_if_late();

    // demotion_steps.cpp
    std::string name_after_demotion() const;
    std::string objection_to_demotion() const;
    bool begin_demotion();
    bool restart();
    bool await_restart(const server_evidence& old);
    bool await_shutdown_checkpoint(const server_evidence& old);
    bool is_candidate_ready() const;
    bool is_demoted(const server_evidence& server) const;
    bool has_all_wal(const server_evidence& demoted) const;
    void undo_demotions();

    // slot_upkeep.cpp
    void note_slots(const running_order& ended);
    outcome adopt_slot(int standby);
    std::vector<std::string> slots_of(int standby, int node) const;
    bool is_obsolete(const created_slot& slot) const;
    void drop_slots();

    // standby_upkeep.cpp
    void undo_changes();
    void move_standbys();
    void run_follow_commands();
    bool may_retry(const server_evidence& server);
    void end_command(const running_order& ended);
    void end_order(const running_order& ended);

    cluster_record record_;
    clock::time_point since_;
    bool is_observer_;
    bool may_start_anew_ = false;
    bool is_new_ = true;

    // Of the present step().
    cluster_evidence seen_;
    cluster_config config_;
    moment when_{};
    decision out_;

    std::vector<pending_request> requests_;
    std::optional<named_candidate> named_;
    std::vector<std::pair<std::uint64_t, outcome>> answers_after_undo_;
    std::map<std::uint64_t, running_order> running_;
    std::uint64_t order_count_ = 0;
    std::map<int, node_timers> timers_;
    std::map<int, std::string> conninfos_;  // of a switchover; not stored, for their passwords
    std::map<std::pair<int, std::string>, slot_check> slot_checks_;  // by node and name
    step_progress step_;
    clock::time_point plan_begun_{};
    bool has_run_fence_command_ = false;  // in this plan
    std::string promotion_failure_;       // the last one in this plan
    std::optional<wal_positions> unstored_;
    clock::time_point position_stored_at_{};
    std::optional<clock::time_point> commits_wait_since_;
    std::optional<clock::time_point> externals_since_;  // enough of them to block a failover
    bool has_warned_of_externals_ = false;
};

}  // namespace pgtorii::ha
