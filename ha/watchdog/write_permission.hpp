#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/view/cluster_view.hpp"

#include <cstdint>
#include <optional>

namespace pgtorii::ha {

/// What the watchdog lets the clients of one member do.
struct write_permission {
    enum class kind : std::uint8_t {
        open,
        ending,  ///< It ends in a moment: no transaction begins, and open ones may end.
        closed,  ///< Another server may be the primary already.
    };
    kind is = kind::open;
    int primary = -1;     ///< The members agree on this one; -1: on none yet.
    server_set missed{};  ///< Standbys that most members can't reach: they are down for all.
    /// Since when too few nodes can vote to elect a leader.
    std::optional<clock::time_point> no_quorum_since{};
    friend bool operator==(const write_permission&, const write_permission&) = default;
};

/// The view for sessions: `seen` is what this member has seen of the servers. A server that others
/// don't know as the primary yet gets no transaction; one that may be the primary no more is in
/// quarantine. `epoch` is that of the new view.
cluster_view_ptr restricted_view(const cluster_view_ptr& seen, const write_permission& allowed,
                                 std::uint64_t epoch);

}  // namespace pgtorii::ha
