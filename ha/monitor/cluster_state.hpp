#pragma once

#include "core/base/clock.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/monitor/delay_meter.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/observation.hpp"
#include "ha/view/refusal.hpp"
#include "ha/view/status_file.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// The present, on the clock of deadlines and on the clock of people.
struct moment {
    clock::time_point now;
    std::chrono::system_clock::time_point wall;
};

/// What the cluster looks like, from looks at its servers. Knows no socket, timer or clock: the
/// same events at the same moments always give the same views. Moments never go back.
///
/// Health checks tell whether a server is there, and looks at its role what it is; of a server
/// without a health check, the latter tell both. A node is down when more failures in a row than
/// are tolerated found nobody (one, when a session saw the same), and up again when it answers to
/// both. A server that refuses is alive: that alone changes nothing. One that an administrator has
/// detached stays down until it is attached. Roles:
/// - A node flagged ALWAYS_PRIMARY is the primary as long as it is not down.
/// - Streaming replication: a server that is not in recovery. The present primary stays while it is
///   there, whatever others say of themselves. Without one: the newest timeline, then most
///   receivers, then the lowest id. A primary of the past, an older timeline than one that was
///   primary before, and servers of another cluster are never written to, and get no reads either:
///   they are `down`.
/// - Logical replication: the same without timelines; others that are not in recovery are its
///   subscribers.
/// - Raw: the main node, which stays while it is not down. One that another has replaced stays
///   `down`, as it has missed writes; and while the main node is down, only that one comes back by
///   itself.
/// - The place of a primary that was detached stays empty, so that nothing is written elsewhere,
///   until it is attached or a standby has been promoted after it.
///
/// Invariants of every view: at most one node has the role `primary`, it is `view.primary`, it is
/// valid, and (unless it is flagged, or the mode is raw) it was not in recovery when it last
/// answered. Epochs grow.
class cluster_state {
public:
    /// `remembered`: what the status file says, by node id; empty: nothing.
    cluster_state(cluster_config config, moment start,
                  const std::vector<remembered_status>& remembered = {});

    /// A look at a server's role has ended. The new view, or null when it is as before.
    cluster_view_ptr on(observation seen, moment when);
    /// An attempt of a health check has ended; it began at `begun`.
    cluster_view_ptr on_check(const observation& seen, clock::time_point begun, moment when);
    /// A health check was due where skips_check().
    void on_check_skipped(int node, moment when);
    /// replication_delay_source_cmd says how far each of these nodes is behind.
    cluster_view_ptr on_delays(const std::vector<int>& nodes,
                               const std::vector<std::chrono::microseconds>& delays, moment when);
    /// A session has opened the first link to the node since it became valid.
    cluster_view_ptr on_connected(int node, moment when);
    /// Another configuration: known nodes keep their state while host and port stay the same.
    cluster_view_ptr on_configuration(cluster_config config, moment when);

    /// An administrator's commands, in Pgpool-II's words where they are refused; the view has
    /// changed then or not. A node that is lost can be detached, too: it stays away when it comes
    /// back.
    outcome detach(int node, moment when);
    outcome attach(int node, moment when);
    /// Why the node can't be detached.
    outcome refuses_detach(int node) const;
    /// Lets no new session use the node, and those who do go on, until it is detached or attached.
    outcome drain(int node, moment when);

    /// A switchover: no transaction begins on the primary any more; or (-1) they may again.
    void leave(int primary, moment when);
    /// Another server takes this one's place: it serves again as a standby that streams.
    void put_aside(int node, moment when);
    /// No other has taken it.
    void restore(int node, moment when);
    /// The last primary that there was before the start: of equal ones it is the right one.
    void remember_primary(int node) { last_primary_ = node; }
    /// What decides about failovers.
    cluster_evidence overview() const;

    const cluster_view_ptr& view() const { return view_; }
    const cluster_config& config() const { return config_; }
    check_statistics statistics(int node) const;

    /// How long after the last look at its role the node should be looked at again; nullopt: only
    /// when there is a reason.
    std::optional<clock::duration> pause_until_next_look(int node) const;
    /// The same of its health check; nullopt: it has none.
    std::optional<clock::duration> pause_until_next_check(int node) const;
    /// The node is down, and nothing has been seen of it since: its health check is only counted.
    bool skips_check(int node) const;

    /// What happened since the last call, in order.
    std::vector<cluster_event> take_events();

private:
    /// How the last look of one kind ended.
    struct sight {
        std::uint64_t number = 0;  // among all looks; 0: there was none yet
        verdict found = verdict::absent;
        std::string sqlstate{};  // when refused
        clock::time_point begun{};
    };

    /// All that is remembered of a node.
    struct record {
        node_config config;
        sight look{};                      // at its role
        sight check{};                     // of its health
        bool has_facts = false;            // it has told its role
        bool is_down = false;              // too many failures in a row found nobody
        std::uint64_t loss = 0;            // number of the last look that found nobody
        bool has_returned = false;         // just now, and the log has not been told
        bool was_connected = false;        // "up", not "waiting", while it is valid
        server_facts facts{};              // of the last answer
        clock::time_point answered_at{};   // by a look that began then
        clock::time_point confirmed_at{};  // the primary has counted on it for commits then
        int failure_count = 0;             // in a row that found nobody
        std::uint64_t answer = 0;          // number of the last look that was answered
        std::uint64_t claim = 0;  // look since which it has said that it is not in recovery
        std::string cause{};      // of the last look that was not answered
        std::vector<socket_address> addresses{};
        std::vector<std::string> start_times{};  // of the servers that have answered there
        bool is_several = false;
        bool missed_role_told = false;
        bool is_detached = false;    // by an administrator
        bool is_draining = false;    // for an administrator
        bool is_remembered = false;  // down in the status file, and nothing has spoken for it yet
        bool is_replaced = false;    // raw: another main node has taken over from it
        bool is_superseded = false;  // is_remembered, and only a standby's stream speaks for it
        std::optional<clock::time_point> back_since{};      // it is lost no more, and not attached
        std::optional<clock::time_point> failed_back_at{};  // by auto_failback
        bool is_kept_away = false;             // it was lost, and waits for its attaching
        down_reason told = down_reason::none;  // what the log knows of its fitness
        check_tally tally{};
    };

    bool is_raw() const { return config_.mode == config::clustering_mode::raw; }
    bool compares_histories() const;
    bool is_searching() const { return !is_raw() && primary_ < 0; }
    int flagged_primary() const;
    bool is_usable(int node) const;
    bool is_seen_by_all() const;
    record* find(int node);
    const record* find(int node) const;

    void remember(const std::vector<remembered_status>& statuses);
    bool speaks_for_itself(const record& node) const;
    void release_remembered();
    void fail_back(record& node, clock::time_point now);
    void note_confirming(const record& primary);
    void note_start(record& node);
    void note_absent(record& node, const observation& seen);
    void note_refused(record& node, const sight& before, const observation& seen, bool is_check);
    void note_answered(record& node, observation& seen);
    void note_roleless(record& node, const sight& before, const observation& seen);
    static bool is_tolerated(const record& node);
    static bool lets_nobody_in(const record& node);
    bool shows_itself(const record& node) const;
    void bring_back(record& node, bool is_asked = false);

    int choose_primary(clock::time_point now);
    int choose_main();
    int choose_by_asking(clock::time_point now);
    bool was_promoted_after(const record& one, const record& other) const;
    bool stays_primary(const record& node) const;
    bool is_candidate(const record& node) const;
    bool is_better(const record& one, const record& other) const;
    bool is_stale(const record& node) const;
    bool is_foreign(const record& node) const;
    bool home_answers() const;
    down_reason flaw_of(const record& node) const;
    down_reason unfitness_of(const record& node) const;
    down_reason why_down(const record& node) const;
    void learn_from_primary();
    bool wants_second_look(const record& node) const;

    void measure(const record& node, clock::time_point now);
    void tell_delay(int node, clock::time_point now);
    void settle(moment when);
    void tell(cluster_event::kind what, const record& node, std::string cause = {});
    std::string why_lost(const record& node) const;
    void tell_returns();
    void tell_primary(int before);
    void tell_fitness();
    void tell_search(clock::time_point now);
    node_status status_of(const record& node) const;
    node_role role_of(const record& node) const;
    node_view describe(const record& node, double weight_sum) const;
    void describe_replication(node_view& out, const record& node) const;
    cluster_view_ptr publish_if_changed(std::chrono::system_clock::time_point wall);

    cluster_config config_;
    std::vector<record> records_;
    delay_meter delays_;
    int primary_ = -1;
    int main_ = -1;     // raw: the present main node, or the last one
    int vacated_ = -1;  // the primary that was detached, until it is back or has a successor
    int last_primary_ = -1;
    int leaving_ = -1;  // the primary that a switchover leaves

    std::uint64_t look_count_ = 0;
    // The newest primary that there was: what calls itself primary must belong to it.
    std::uint64_t system_identifier_ = 0;
    std::uint32_t timeline_ = 0;
    bool had_primary_ = false;
    std::optional<clock::time_point> first_claim_;
    std::optional<clock::time_point> search_start_;
    bool search_warning_given_ = false;
    std::vector<cluster_event> events_;
    cluster_view_ptr view_;
};

}  // namespace pgtorii::ha
