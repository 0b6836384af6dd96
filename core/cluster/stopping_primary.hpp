#pragma once

#include "core/base/clock.hpp"
#include "core/links/link_pool.hpp"
#include "core/statistics/census.hpp"
#include "ha/view/cluster_view.hpp"

#include <cstdint>
#include <span>

namespace pgtorii::core {

/// Decides whether the idle connections to a primary in a smart shutdown are closed. The server
/// waits for all connections, so closing them is useless while a session keeps one: until then they
/// go on serving the other sessions. No I/O.
class stopping_primary {
public:
    void on_view(const ha::cluster_view& before, const ha::cluster_view& next,
                 clock::time_point now);
    /// Ends the sparing unless one of these sessions holds up the shutdown.
    void on_sessions(std::span<const session_facts> sessions, clock::time_point now);

    /// Returns the primary while it rejects logins, and otherwise -1.
    int node() const { return node_; }
    /// Returns that node while its idle connections are to stay open, and otherwise -1.
    int spared_node() const { return is_spared_ ? node_ : -1; }
    link_pool::smart_shutdown shutdown() const
    {
        return {static_cast<std::int16_t>(node_), is_held_up_};
    }

private:
    int node_ = -1;
    bool is_spared_ = false;
    bool is_held_up_ = false;
    clock::time_point since_{};
};

}  // namespace pgtorii::core
