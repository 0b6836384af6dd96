#pragma once

#include "ha/failover/machine_part.hpp"

#include <functional>

namespace pgtorii::ha {

/// Finds the first primary, and keeps the primary's timeline and LSNs in the record up to date.
class primary_tracking : machine_part {
public:
    /// cluster_record::lsn, synchronous_set::confirmed_lsn and cluster_record::replicated_lsn
    struct wal_positions {
        std::uint64_t written;
        std::uint64_t confirmed;
        std::uint64_t replicated;
    };
    struct memory {
        bool allows_new_cluster = false;  ///< The option -D.
        std::optional<wal_positions> unstored{};
        clock::time_point position_stored_at{};
    };

    primary_tracking(const machine_part& step, memory& own) : machine_part(step), state_(own) {}

    void check_restart();
    bool accepts_restore() const;
    void forget_other_cluster(const std::function<void()>& end_plan);
    void find_first_primary();
    void track_primary();
    void store_positions();
    void start_history(const server_evidence& server);
    void set_primary(const server_evidence& server);

private:
    void infer_down_primary();
    void take_new_timeline(const server_evidence& server);
    void note_positions(const server_evidence& server);

    memory& state_;
};

}  // namespace pgtorii::ha
