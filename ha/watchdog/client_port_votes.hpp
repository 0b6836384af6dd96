#pragma once

#include "core/base/clock.hpp"

#include <map>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Tracks whether each watchdog node responds on its client port (wd_lifecheck_method = query). The
/// nodes query each other's ports and exchange the results. A node that fails this check is
/// ineligible as leader. No I/O.
///
/// Two situations must not leave the watchdog without a leader. If the servers are down, all ports
/// fail; so a node counts no failures while its own port fails too. If a firewall blocks the ports
/// between the hosts, all peers fail; so a node steps down only if it knows a peer that responds.
class client_port_votes {
public:
    /// A peer fails the check after `failure_count_max` consecutive failures. A result from a peer
    /// expires after `result_lifetime`.
    client_port_votes(int failure_count_max, clock::duration result_lifetime)
        : failure_count_max_(failure_count_max),
          result_lifetime_(result_lifetime)
    {
    }

    void on_answer(int peer_id) { failures_[peer_id] = 0; }
    /// Counts a failure. Call it only if this node's own port has answered the same query since.
    void on_failure(int peer_id) { ++failures_[peer_id]; }
    /// Returns whether the port of `peer_id` responds, or nullopt if that is undecided.
    std::optional<bool> result_for(int peer_id) const;

    /// Records a peer's result for this node's port. `cause` is the error, or empty on success.
    void on_peer_result(int from, std::string cause, clock::time_point now);
    /// Returns why this node must not lead, or an empty string.
    std::string ineligible_reason(clock::time_point now) const;

private:
    struct peer_result {
        std::string cause;
        clock::time_point at;
    };

    int failure_count_max_;
    clock::duration result_lifetime_;
    std::map<int, int> failures_;  // consecutive failures, by node ID
    std::map<int, peer_result> peer_results_;
};

}  // namespace pgtorii::ha
