#pragma once

#include "core/notify/subscription.hpp"
#include "core/session/parts/client.hpp"
#include "ha/causal/causal_board.hpp"
#include "routing/effects/statement_effects.hpp"
#include "routing/rules/session_tracker.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace pgtorii::core {

/// Collects the tables that a transaction may write, for causal reads. It keeps its memory for the
/// next transaction.
class write_set {
public:
    /// Records a statement that is about to be sent. `database` is the hash of its database's name.
    /// If the statement may run DDL, every session's writes are treated as writes to all tables
    /// until clear().
    void add(ha::causal_board& board, std::size_t database,
             const routing::statement_effects& effects);
    void add_all() { writes_all_tables_ = true; }
    bool is_empty() const { return !writes_all_tables_ && buckets_.empty(); }
    /// Publishes the written tables after a commit that has happened, or may have. Returns the
    /// logical timestamp that a standby must replay to show it.
    std::uint64_t publish(ha::causal_board& board) const;
    /// Empties the set. Requires that the transaction's DDL has been reported to the catalog cache.
    void clear()
    {
        buckets_.clear();
        writes_all_tables_ = false;
        ddl_.reset();
    }

private:
    struct end_ddl {
        void operator()(ha::causal_board* board) const { board->end_ddl(); }
    };

    std::vector<std::uint16_t> buckets_;  // sorted
    std::unique_ptr<ha::causal_board, end_ddl> ddl_;
    bool writes_all_tables_ = false;
};

/// Tracks the writes that a session's reads must see. A ticket numbers a moment in time; a standby
/// has replayed the ticket once it shows all earlier commits. See ha::causal_board.
class causal_reads {
public:
    explicit causal_reads(const client& owner) : client_(owner) {}

    bool is_on() const { return client_.settings->causal_reads != config::causality::off; }
    /// Returns true if reads must also see the commits that bypass this process.
    bool is_cluster_wide() const
    {
        return client_.settings->causal_reads == config::causality::cluster;
    }
    /// Returns the newest ticket that any read must see, or zero if there is none.
    std::uint64_t ticket() const { return is_on() ? ticket_ : 0; }
    /// Returns the logical timestamp (ticket) that a standby must have replayed for a read of these
    /// tables. Null stands for any table.
    std::uint64_t ticket_for(const routing::catalog_facts* read) const;
    /// Records that the primary may have committed these writes. Call it before the client receives
    /// the result.
    void publish(const write_set& written);
    /// Chooses the commits that the next read must see. These are the earlier commits of all
    /// sessions in `global` mode, and in a transaction that would keep the read on the primary
    /// without causal reads. Otherwise the commits announced by notifications are added. Do not
    /// call it again after a wait, or later writes could delay the read. `ahead_bytes` is the size
    /// of a pipelined request.
    void take_ticket(const routing::session_tracker& tracker, std::size_t ahead_bytes = 0)
    {
        if (!is_on()) return;
        if (is_cluster_wide()) return take_next_ticket(ahead_bytes);
        const auto& settings = *client_.settings;
        const auto& board = client_.cluster().causal;
        const bool sees_all =
            settings.causal_reads == config::causality::global ||
            (tracker.has_chosen_tenant() && !settings.load_balance_after_set_config) ||
            (tracker.is_read_only_with_state() && settings.load_balance_driver_transactions) ||
            (tracker.is_repeatable_read() && settings.load_balance_repeatable_read);
        ticket_ = sees_all ? board.last_ticket() : std::max(ticket_, board.notified_ticket());
    }
    /// Lets the requests that arrived together with the current one share its logical timestamp for
    /// causal reads.
    void begin_pipeline(std::size_t current_bytes)
    {
        if (covered_bytes_ == 0) return;
        covered_bytes_ -=
            is_cluster_wide() ? std::min(current_bytes, covered_bytes_) : covered_bytes_;
    }
    /// Returns a reading of the primary's snapshot that began after the request had arrived. Its
    /// `snapshot` is zero if there is none.
    ha::causal_board::primary_sample sample() const;

private:
    void take_next_ticket(std::size_t ahead_bytes);

    const client& client_;
    std::uint64_t ticket_ = 0;
    std::size_t covered_bytes_ = 0;  // client input that arrived before the ticket was taken
};

/// Adds the tables of a statement that is about to be sent to the primary.
void add_writes(const client& client, write_set& written,
                const routing::statement_effects& effects);

/// With causal reads, makes later reads of all sessions see the transaction that has sent a
/// notification. Must be called before the client receives it. `sender` is a server's process ID.
void note_notified_write(const client& client, std::uint32_t sender);
/// Works like the overload above, but only once for a notification that has several listeners.
void note_notified_write(const client& client, const notification& shared);

}  // namespace pgtorii::core
