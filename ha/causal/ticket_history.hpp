#pragma once

#include "core/base/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>

namespace pgtorii::ha {

struct wal_position {
    std::uint64_t lsn = 0;
    std::uint32_t timeline = 0;  ///< Zero if the position is unknown.

    // `xid` and `snapshot` are zero unless causal_reads = cluster. They show that a standby has all
    // commits even if it lacks other WAL, which the primary flushes lazily.

    /// On the primary, no transaction from this ID on has ended (xmax). On a standby, all below it
    /// have (xmin).
    std::uint64_t xid = 0;
    /// Identifies the commits that are visible on the primary. It is the same in every pgtorii.
    std::uint64_t snapshot = 0;

    /// Identifies a standby by its start time. Zero if the user may not read that.
    std::uint64_t server = 0;
    friend bool operator==(const wal_position&, const wal_position&) = default;
};

/// Holds samples of the primary's LSN on one timeline, and translates a standby's replay LSN into a
/// ticket: the causal_board's sequence number for a point in time. Dropping a sample can only lower
/// that ticket.
class ticket_history {
public:
    static constexpr std::size_t sample_count_max = 512;

    struct sample {
        std::uint64_t ticket;  ///< Sequence number taken before the primary was queried.
        wal_position position;
        clock::time_point time;
    };

    /// `in_use` has the last known ticket of each standby. The sample that a standby has reached
    /// and the next one are kept, so that it makes progress at any lag.
    void add(const sample& newest, std::span<const std::uint64_t> in_use);
    void clear() { samples_.clear(); }

    /// These return zero if there is no sample.
    std::uint64_t newest_ticket() const { return samples_.empty() ? 0 : samples_.back().ticket; }
    std::uint32_t timeline() const
    {
        return samples_.empty() ? 0 : samples_.back().position.timeline;
    }
    /// Returns the newest ticket (point in time) whose commits a standby at `replayed` has, or
    /// zero.
    std::uint64_t ticket_at(const wal_position& replayed) const;
    /// Returns the lag of a standby that has reached `ticket`: the age of the next sample, or zero
    /// if there is none.
    clock::duration lag_of(std::uint64_t ticket, clock::time_point now) const;

private:
    std::deque<sample> samples_;  // tickets and LSNs ascend
};

}  // namespace pgtorii::ha
