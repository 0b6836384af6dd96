#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/client.hpp"
#include "ha/causal/causal_board.hpp"

#include <cstdint>
#include <memory>

namespace pgtorii::core {

class lease;

/// What a session's reads must see, and which standbys show it: the head of ha/causal_board.hpp
/// says how that is told.
class causal_reads {
public:
    causal_reads(client& whose, const lease& links) : client_(whose), lease_(links) {}

    bool is_on() const
    {
        return client_.settings->causal_reads != config::causality::off && may_read_elsewhere();
    }
    /// The moment that reads must see, as the causal board counts; zero: any.
    std::uint64_t ticket() const { return ticket_; }
    /// Something that may have written has ended on the primary.
    void note_touched();
    /// In `global` mode a read must see what anybody has written before it began: asked once for
    /// each unit, so that others' later writes can't hold it up.
    void take_ticket()
    {
        if (client_.settings->causal_reads == config::causality::global) take_newest_ticket();
    }
    /// Whether a standby shows all that this session's reads must see.
    bool has_replayed(int node);
    /// Whether there is a standby of which it will be known.
    bool can_wait() const;
    /// Until the sampler has news, or `until`. `node` is waited for.
    runtime::task<> wait_for_sample(int node, clock::time_point until);

private:
    bool may_read_elsewhere() const;
    void take_newest_ticket();

    client& client_;
    const lease& lease_;
    std::uint64_t ticket_ = 0;
    std::unique_ptr<const ha::causal_board::floor> floor_;  // of the ticket; null: not known
};

}  // namespace pgtorii::core
