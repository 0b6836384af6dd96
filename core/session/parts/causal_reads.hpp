#pragma once

#include "core/session/parts/client.hpp"
#include "core/session/request/write_set.hpp"
#include "routing/rules/session_tracker.hpp"

#include <algorithm>
#include <cstdint>

namespace pgtorii::core {

/// Tracks the writes that a session's reads must see. ha::causal_board explains the tickets.
class causal_reads {
public:
    explicit causal_reads(const client& whose) : client_(whose) {}

    bool is_on() const { return client_.settings->causal_reads != config::causality::off; }
    /// Returns the newest ticket that any read must see, or zero if there is none.
    std::uint64_t ticket() const { return is_on() ? ticket_ : 0; }
    /// Returns the ticket that a read with these facts must see. Null stands for any table.
    std::uint64_t ticket_for(const routing::catalog_facts* read) const;
    /// Records that the primary may have committed these writes. Must precede the client's result.
    void publish(const write_set& written);
    /// Makes a read see all sessions' earlier writes: in `global` mode, and after a setting that
    /// would keep the read on the primary without causal reads. Otherwise it must see those that
    /// notifications have announced. Not to be called again after a wait, so that later writes
    /// cannot delay the read.
    void take_ticket(const routing::session_tracker& tracker)
    {
        if (!is_on()) return;
        const auto& settings = *client_.settings;
        const auto& board = client_.cluster().causal;
        const bool sees_all =
            settings.causal_reads == config::causality::global ||
            (tracker.has_chosen_tenant() && !settings.load_balance_after_set_config);
        ticket_ = sees_all ? board.last_ticket() : std::max(ticket_, board.notified_ticket());
    }

private:
    const client& client_;
    std::uint64_t ticket_ = 0;
};

/// Adds the tables of a statement that is about to be sent to the primary.
void add_writes(const client& client, write_set& written, const routing::verdict& found);

}  // namespace pgtorii::core
