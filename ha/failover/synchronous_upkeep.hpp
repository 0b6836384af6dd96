#pragma once

#include "ha/failover/synchronous_choice.hpp"

namespace pgtorii::ha {

/// synchronous_mode: writes synchronous_standby_names on the primary, and on a candidate before its
/// promotion. The record may be weaker than the server's setting, and is never stronger:
///
/// 1. Take the lock on the server, which terminates the session of any earlier change.
/// 2. Weaken the record, so that it holds under both values. A deposed leader fails to store it.
/// 3. Over the locked session, set the value, verify that it applies, and write a WAL record.
/// 4. When enough of the new standbys report that record, strengthen the record.
///
/// After a failure or a crash, the change starts again at 1. Timers only start changes.
class synchronous_upkeep : machine_part {
public:
    struct change {
        int node = -1;
        std::uint64_t epoch = 0;
        std::uint32_t timeline = 0;
        std::uint64_t order = 0;               ///< The ID of the last action on the server.
        std::optional<std::string> setting{};  ///< Set from step 2 on.
        std::optional<order_result> result{};
    };
    struct part_state {
        synchronous_choice::part_state standbys{};
        std::optional<change> pending{};
        clock::time_point ended_at{};  ///< When the last action ended.
        std::string failure{};         ///< The error of the last change.
    };

    synchronous_upkeep(const machine_part& step, part_state& saved)
        : machine_part(step),
          state_(saved)
    {
    }

    void on_result(const running_order& ended);
    void update();

private:
    void prepare_candidate(const server_evidence& next);
    void maintain_primary();
    const order_result* apply(const server_evidence& server, const std::string& setting);
    bool has_passed_barrier(const synchronous_choice::standby_list& standbys, std::uint64_t lsn);
    void update_alert(const synchronous_choice& choice, bool has_standbys);
    bool is_strict() const { return rules().synchronous_mode == config::sync_mode::strict; }

    part_state& state_;
};

}  // namespace pgtorii::ha
