#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/view/cluster_view.hpp"

#include <cstdint>
#include <optional>

namespace pgtorii::ha {

/// Whether the watchdog lets this node's clients write to the primary.
struct write_permission {
    enum class kind : std::uint8_t {
        open,
        ending,  ///< About to expire: no transaction may begin, but open ones may finish.
        closed,  ///< Another server may be the primary already.
    };
    kind level = kind::open;
    int primary = -1;  ///< The agreed primary; -1 if there is none yet.
    /// Standbys that most nodes cannot reach are down on all nodes.
    server_set unreachable_servers{};
    /// Since when too few nodes can vote to elect a leader.
    std::optional<clock::time_point> no_quorum_since{};
    friend bool operator==(const write_permission&, const write_permission&) = default;
};

/// Returns the view for sessions, which is this node's view `observed` restricted by `allowed`. A
/// primary that the watchdog has not agreed on gets no transactions, and one that may have been
/// replaced is quarantined. `epoch` is the epoch of the new view.
cluster_view_ptr restricted_view(const cluster_view_ptr& observed, const write_permission& allowed,
                                 std::uint64_t epoch);

}  // namespace pgtorii::ha
