#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/client.hpp"
#include "ha/causal/causal_board.hpp"
#include "routing/rules/session_tracker.hpp"

#include <cstdint>
#include <memory>

namespace pgtorii::core {

class lease;

/// Tracks the writes that a session's reads must see, and the standbys that have replayed them.
/// ha/causal_board.hpp explains the method.
class causal_reads {
public:
    causal_reads(client& whose, const lease& links) : client_(whose), lease_(links) {}

    bool is_on() const
    {
        return client_.settings->causal_reads != config::causality::off && may_read_elsewhere();
    }
    /// Returns the point on the causal board that reads must see, or zero if there is none.
    std::uint64_t ticket() const { return ticket_; }
    /// Records that a possible write has ended on the primary.
    void note_touched();
    /// Makes a read see all sessions' earlier writes: in `global` mode, and after a setting that
    /// would keep the read on the primary without causal reads. Otherwise it must see those that
    /// notifications have announced. Not to be called again after a wait, so that later writes
    /// cannot delay the read.
    void take_ticket(const routing::session_tracker& tracker)
    {
        using enum config::causality;
        const auto mode = client_.settings->causal_reads;
        if (mode == off) return;
        if (mode == global ||
            (tracker.has_chosen_tenant() && !client_.settings->load_balance_after_set_config))
            take_newest_ticket();
        else
            take_notified_ticket();
    }
    /// Returns true if a standby has replayed all that the session's reads must see.
    bool has_replayed(int node);
    /// Returns true if there is a standby whose progress will become known.
    bool can_wait() const;
    /// Waits for a new sample of the LSN of `node`, at most until `until`.
    runtime::task<> wait_for_sample(int node, clock::time_point until);

private:
    bool may_read_elsewhere() const;
    void take_newest_ticket();
    void take_notified_ticket();

    client& client_;
    const lease& lease_;
    std::uint64_t ticket_ = 0;
    std::unique_ptr<const ha::causal_board::floor> floor_;  // the ticket's minimum LSN, or null
};

}  // namespace pgtorii::core
