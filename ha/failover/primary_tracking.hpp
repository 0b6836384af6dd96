#pragma once

#include "ha/failover/machine_part.hpp"

#include <functional>

namespace pgtorii::ha {

/// Finds the first primary, and keeps the primary's timeline and LSNs in the record up to date.
class primary_tracking : machine_part {
public:
    /// The LSNs that the primary has written, that enough synchronous standbys have replayed, and
    /// that any standby has replayed.
    struct wal_positions {
        std::uint64_t written;
        std::uint64_t confirmed;
        std::uint64_t replicated;
    };
    struct part_state {
        /// With the option -D, servers with another system identifier may replace the recorded
        /// ones.
        bool allows_new_cluster = false;
        /// The latest LSNs, until they are copied to the record.
        std::optional<wal_positions> unstored{};
        clock::time_point position_stored_at{};
    };

    primary_tracking(const machine_part& step, part_state& saved)
        : machine_part(step),
          state_(saved)
    {
    }

    void check_restart();
    /// Returns true if the primary is kept although it has lost WAL.
    bool accepts_restore() const;
    void forget_other_cluster(const std::function<void()>& end_plan);
    void find_first_primary();
    void track_primary();
    void store_positions();
    void start_history(const server_evidence& server);
    void set_primary(const server_evidence& server);

private:
    void infer_down_primary();
    void adopt_new_timeline(const server_evidence& server);
    void note_positions(const server_evidence& server);

    part_state& state_;
};

}  // namespace pgtorii::ha
