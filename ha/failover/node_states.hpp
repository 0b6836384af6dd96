#pragma once

#include "ha/failover/machine_part.hpp"

namespace pgtorii::ha {

/// Tracks the state of nodes outside a failover plan, and runs the scripts for state changes.
class node_states : machine_part {
public:
    struct node_entry {
        bool is_reserved = false;  ///< A detached publisher keeps its role until it is reattached.
        std::optional<clock::time_point> streaming_since{};
        std::optional<clock::time_point> failed_back_at{};
    };
    using part_state = std::map<int, node_entry>;

    node_states(const machine_part& step, part_state& saved) : machine_part(step), state_(saved) {}

    void track_nodes();
    void choose_fixed_primary();
    void set_state(int node, node_state next);
    void detach(int node);
    void fail_back(int node);

private:
    void forget_removed_nodes();
    void track_standby(const server_evidence& server);
    bool seems_ahead(const server_evidence& standby) const;
    void track_writable(const server_evidence& server);
    void track_return(const server_evidence& server);
    bool may_fail_back(int node, bool streams);
    /// Takes a node out of service; "degeneration" is Pgpool-II's term.
    void degenerate(int node, node_state next, std::string kind, std::string cause);

    part_state& state_;
};

}  // namespace pgtorii::ha
