#pragma once

#include "ha/failover/machine_part.hpp"

namespace pgtorii::ha {

/// Chooses the standbys that synchronous_mode lists in synchronous_standby_names. This affects
/// availability only: synchronous_upkeep is safe with any choice.
class synchronous_choice : machine_part {
public:
    using standby_list = std::vector<const server_evidence*>;
    struct standby_progress {
        clock::time_point answered_at{};
        std::uint64_t primary_lsn = 0;  ///< The primary's LSN as known at `answered_at`.
        bool keeps_up = false;  ///< It has reached the previous `primary_lsn`, or received WAL.
        clock::time_point healthy_at{};
    };
    using part_state = std::map<int, standby_progress>;

    synchronous_choice(const machine_part& step, part_state& saved)
        : machine_part(step),
          state_(saved)
    {
    }

    /// Returns the standbys to list on the primary, which must have answered its probe.
    standby_list for_primary();
    /// Returns the standbys to list on a candidate: those that will be able to follow it.
    standby_list for_candidate(const server_evidence& next) const;
    /// Returns a sentence for each standby on why it is not listed.
    std::string explain() const;

private:
    bool is_connected(const server_evidence& standby) const;
    bool is_healthy(const server_evidence& standby);

    part_state& state_;
};

/// Returns why synchronous_mode does not list the server even if it streams; empty if it may.
std::string why_not_listed(const cluster_record& record, const cluster_evidence& observed,
                           const server_evidence& standby);

}  // namespace pgtorii::ha
