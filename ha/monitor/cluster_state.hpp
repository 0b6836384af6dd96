#pragma once

#include "core/base/clock.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/monitor/delay_meter.hpp"
#include "ha/monitor/write_health.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/observation.hpp"
#include "ha/view/refusal.hpp"
#include "ha/view/status_file.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// What an administrator has asked of this process, and no record holds yet.
enum class local_restriction : std::uint8_t {
    none,
    draining,  ///< No new session uses the node.
    detached,  ///< The watchdog has not agreed yet.
};

/// The replication lag of discovered nodes, by ID. Nullopt: the source reports none.
using lag_reports = std::map<int, std::optional<std::chrono::microseconds>>;

/// What the cluster looks like, from looks at its servers. Knows no socket, timer or clock: the
/// same events at the same moments always give the same views. Moments never go back.
///
/// Health checks tell whether a server is there, and looks at its role what it is; of a server
/// without a health check, the latter tell both. A node is down when more failures in a row than
/// are tolerated found nobody (one, when a session saw the same), and up again when it answers to
/// both. A server that refuses is alive: that alone changes nothing.
///
/// Which server is the primary, and which standbys serve, is decided elsewhere and arrives as a
/// cluster_record. The view is that record, restricted by this process's own probes.
///
/// Invariants of every view: at most one node has the role `primary`, it is `view.primary`, it is
/// valid, and (unless it is flagged, or the mode is raw) it was not in recovery when it last
/// answered. Epochs grow.
class cluster_state {
public:
    /// `remembered`: what the status file says, by node id; empty: nothing.
    cluster_state(cluster_config config, moment start,
                  const std::vector<remembered_status>& remembered = {},
                  cluster_record stored = {});

    /// A look at a server's role has ended. The new view, or null when it is as before.
    cluster_view_ptr on(observation seen, moment when);
    /// An attempt of a health check has ended; it began at `begun`.
    cluster_view_ptr on_check(observation seen, clock::time_point begun, moment when);
    /// A session reports that the node's disk is full.
    void on_disk_full(int node);
    /// A test of the node's disk has ended. It is no health check, and marks no node down.
    void on_disk_test(const observation& seen);
    /// A health check was due where skips_check().
    void on_check_skipped(int node, moment when);
    /// replication_delay_source_cmd says how far each of these nodes is behind.
    cluster_view_ptr on_delays(const std::vector<int>& nodes,
                               const std::vector<std::chrono::microseconds>& delays, moment when);
    /// The source of backend_discovery has listed these nodes.
    cluster_view_ptr on_lags(const lag_reports& lags, moment when);
    /// The connection of the last probe has ended, so another server may take the address.
    cluster_view_ptr on_disconnected(int node, moment when);
    /// A session has opened the first link to the node since it became valid.
    cluster_view_ptr on_connected(int node, moment when);
    /// Another configuration: known nodes keep their state while host and port stay the same.
    cluster_view_ptr on_configuration(cluster_config config, moment when);

    /// A decision has been stored.
    cluster_view_ptr on_record(cluster_record decided, moment when);
    /// Patroni has answered; nullopt: it has not.
    cluster_view_ptr on_manager(std::optional<manager_report> report, moment when);

    /// Why the node can't be detached, in Pgpool-II's words. A node that is down can be detached.
    outcome refuses_detach(int node) const;
    /// The same for attaching, as far as no probe is needed.
    outcome refuses_attach(int node) const;
    cluster_view_ptr restrict(int node, local_restriction how, moment when);
    local_restriction restriction_of(int node) const;

    cluster_evidence evidence() const;
    const cluster_record& decided() const { return decided_; }

    const cluster_view_ptr& view() const { return view_; }
    const cluster_config& config() const { return config_; }
    check_statistics statistics(int node) const;

    /// How long after the last look at its role the node should be looked at again; nullopt: only
    /// when there is a reason.
    std::optional<clock::duration> pause_until_next_look(int node) const;
    /// The same of its health check; nullopt: it has none.
    std::optional<clock::duration> pause_until_next_check(int node) const;
    /// The same of the test of its disk; nullopt: there is no reason for one.
    std::optional<clock::duration> pause_until_disk_test(int node) const;
    /// Whether the node's next health check includes a test write.
    bool checks_writes(int node) const;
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
        std::optional<login_rejection> rejection{};
    };

    /// See cluster_verification.cpp.
    struct discovered_state {
        down_reason objection = down_reason::none;
        clock::time_point objected_at{};
        bool is_admitted = false;      // sessions may have connections to it
        bool may_be_replaced = false;  // since its last answer
        std::string standby_name{};
        std::optional<std::chrono::microseconds> lag{};
        clock::time_point lag_reported_at{};
    };

    /// All that is remembered of a node.
    struct record {
        node_config config;
        sight look{};                // at its role
        sight check{};               // of its health
        bool has_facts = false;      // it has told its role
        bool is_down = false;        // too many failures in a row found nobody
        std::uint64_t loss = 0;      // number of the last look that found nobody
        bool has_returned = false;   // just now, and the log has not been told
        bool was_connected = false;  // "up", not "waiting", while it is valid
        server_facts facts{};        // of the last answer
        server_progress progress{};
        int failure_count = 0;                               // in a row that found nobody
        clock::time_point counted_at{};                      // the last of those
        std::optional<clock::time_point> closed_since{};     // starting up or shutting down
        std::optional<clock::time_point> untrusted_since{};  // see cluster_trust.cpp
        bool was_writable = false;                           // at any answer
        std::uint32_t generation = 0;                        // see node_view
        std::uint32_t generation_min = 0;
        std::uint32_t generation_max = 0;
        std::optional<std::uint32_t> successor_generation{};  // see expect_successor()
        bool has_moved = false;  // to other addresses, since the last answer
        std::string cause{};     // of the last look that was not answered
        std::vector<socket_address> addresses{};
        std::vector<std::string> start_times{};  // of the servers that have answered there
        bool is_several = false;
        bool missed_role_told = false;
        local_restriction restriction = local_restriction::none;
        down_reason told = down_reason::none;  // what the log knows of its fitness
        check_counter tally{};
        write_health writes{};
        discovered_state discovered{};
    };

    bool is_raw() const { return config_.is_raw(); }
    bool compares_histories() const { return config_.compares_histories(); }
    bool is_searching() const { return !is_raw() && primary_ < 0; }
    bool is_detached(const record& node) const;
    bool is_seen_by_all() const;
    record* find(int node);
    const record* find(int node) const;

    void remember(const std::vector<remembered_status>& statuses);
    void note_addresses(record& node, const observation& seen);
    void expect_successor(record& node) const;
    void note_identity(record& node, const server_facts& facts);
    void close_old_connections(record& node, std::optional<std::uint32_t> kept);
    void note_progress(record& node, const server_facts& facts);
    bool counts_as_failure(const observation& seen) const;
    void note_start(record& node);
    static void note_life(record& node, const observation& seen, clock::time_point begun);
    void note_absent(record& node, const observation& seen);
    void note_refused(record& node, const sight& before, const observation& seen, bool is_check);
    void note_answered(record& node, observation& seen);
    void note_roleless(record& node, const sight& before, const observation& seen);
    static bool is_tolerated(const record& node);
    static bool lets_nobody_in(const record& node);
    static bool is_unverified(const record& node);
    bool shows_itself(const record& node) const;
    void bring_back(record& node);
    static bool has_failed(const record& node);

    void note_trust(record& node, observation& seen, moment when) const;
    bool can_stand_in(const record& other, const record& untrusted, moment when) const;
    bool awaits_trust_probe(const record& node) const;

    int usable_primary() const;
    bool may_be_in_recovery(const record& node) const;
    bool is_astray(const record& node) const;
    down_reason flaw_of(const record& node) const;
    down_reason unfitness_of(const record& node) const;
    down_reason why_down(const record& node) const;
    bool wants_second_look(const record& node) const;
    bool may_be_several(const record& node) const;

    static void note_discovered(record& node, const observation& seen);
    int original_of(const record& node) const;
    down_reason objection_to(const record& node) const;
    void verify(record& node);
    static bool is_duplicate(const record& node);
    bool helps_verification(const record& node) const;
    double weight_of(const record& node) const;
    bool is_excluded(const record& node) const;
    int visible_id(int node) const;
    void describe_discovered(node_view& out, const record& node) const;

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
    void describe_stream(node_view& out, const record& node, const record& primary) const;
    cluster_view_ptr publish_if_changed(std::chrono::system_clock::time_point wall);

    cluster_config config_;
    std::vector<record> records_;
    delay_meter delays_;
    cluster_record decided_;
    std::optional<manager_report> manager_;  // the last one: its tags outlast an outage
    bool manager_responds_ = false;
    int primary_ = -1;       // the recorded one, while sessions may use it
    int told_primary_ = -1;  // as the log knows it
    clock::time_point started_;
    clock::time_point now_;  // of the last call
    std::chrono::system_clock::time_point wall_;

    std::uint64_t look_count_ = 0;
    std::uint32_t unused_generation_ = 0;  // above that of all nodes, at the last reload
    bool had_primary_ = false;
    std::optional<clock::time_point> first_claim_;
    std::optional<clock::time_point> search_start_;
    bool search_warning_given_ = false;
    std::vector<cluster_event> events_;
    cluster_view_ptr view_;
};

}  // namespace pgtorii::ha
