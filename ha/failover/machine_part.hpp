#pragma once

#include "core/base/clock.hpp"
#include "ha/orders/failover_order.hpp"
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

/// The output of one step of failover_machine. The driver stores the record before it acts on this.
struct decision {
    std::vector<failover_order> orders;
    std::vector<log_text> log;
    std::vector<std::pair<std::uint64_t, outcome>> answers;  ///< By admin_request::id.
    /// Each node is to be probed at this time or later.
    std::vector<std::pair<int, clock::time_point>> probes;
    clock::time_point wake_at = clock::time_point::max();
};

/// An action on a server that the driver is executing, with its result once it has ended.
struct running_order {
    failover_order order;
    std::string parameter{};  ///< For a script, the name of its configuration parameter.
    std::uint64_t event = 0;  ///< The history event that ends together with the action.
    std::optional<order_result> result{};
};

/// The base class of the parts of failover_machine. A part lives for one step, and refers to that
/// step's input and output. It keeps state between steps in its private `part_state`.
class machine_part {
public:
    struct shared_state {
        cluster_record record;
        /// When the machine was created. Earlier probes are ignored.
        clock::time_point since;
        /// This watchdog node has no leader, so it tracks the servers but changes none.
        bool is_observer = false;
        std::map<std::uint64_t, running_order> running{};
        std::uint64_t order_count = 0;
        /// When each node's state or history last changed.
        std::map<int, clock::time_point> changed_at{};
    };

    machine_part(shared_state& shared, const cluster_evidence& observed,
                 const cluster_config& config, moment when, decision& out);
    /// Copies `step`, but uses different probe results.
    machine_part(const machine_part& step, const cluster_evidence& observed);

    void add_log(config::message_level level, std::string message, std::string detail = {},
                 std::string hint = {});

protected:
    /// A server that has not answered a probe by then counts as unreachable.
    static constexpr std::chrono::seconds probe_timeout{3};

    const failover_config& rules() const { return config_.failover; }
    const server_evidence* primary() const { return observed_.find(record_.primary); }
    primary_condition condition() const { return condition_of_primary(record_, observed_); }
    clock::time_point& changed_at(int node) { return shared_.changed_at[node]; }
    int main_node(int including = -1) const;
    std::string address_of(int node) const;

    // Schedules an action on a server, and returns its ID.
    std::uint64_t issue(failover_order order);
    /// Whether the script of `parameter`, or else an SQL action, is running for the node.
    bool is_busy(int node, std::string_view parameter = {}) const;
    bool is_running(failover_order::kind what) const;
    std::uint64_t run_command(std::string parameter, const std::string& command, int node,
                              int successor, int old_main, bool is_queued);
    void end_event_with(std::uint64_t order, std::uint64_t event);

    /// Whether the server was probed at `since` or later. If not, this requests a probe.
    bool is_fresh(const server_evidence& server, clock::time_point since);
    bool are_all_fresh(clock::time_point since);
    cluster_evidence evidence_since(clock::time_point since) const;
    void poll(const server_evidence& server, clock::time_point since);
    /// Whether that time has passed. If not, this schedules a step for it.
    bool has_passed(clock::time_point limit);

    // The event history and alerts, defined in failover_events.cpp.
    failover_record& add_event(std::string kind, int node, std::string cause);
    void add_detection(failover_record& event) const;
    failover_record* find_event(std::uint64_t number);
    /// Marks the event as blocked, and logs why.
    void block(failover_record& event, std::string message, std::string detail, std::string hint);
    failover_record& open_alert(const std::string& kind, std::string cause);
    void raise_alert(const std::string& kind, std::string message, std::string detail,
                     std::string hint);
    void clear_alert(const std::string& kind);
    std::string hint_to_promote(int node) const;

    cluster_record& record_;
    const cluster_evidence& observed_;
    const cluster_config& config_;
    const moment when_;
    const clock::time_point since_;
    const bool is_observer_;
    decision& out_;

private:
    shared_state& shared_;
};

}  // namespace pgtorii::ha
