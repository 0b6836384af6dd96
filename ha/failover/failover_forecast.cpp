#include "ha/failover/failover_forecast.hpp"

#include "ha/failover/failover_candidate.hpp"
#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace pgtorii::ha {
namespace {

/// Returns how much WAL a streaming standby has yet to receive. The servers are probed at different
/// moments, so only the primary's own report shows that. Without one, the lag counts as zero.
std::uint64_t receive_lag(const server_facts& primary, const std::string& standby_name)
{
    std::optional<std::uint64_t> lag;
    for (const auto& row : primary.receivers) {
        if (row.flush_lsn == 0 || normalized_name(row.application_name) != standby_name) continue;
        const auto own = primary.flushed_lsn - std::min(primary.flushed_lsn, row.flush_lsn);
        lag = std::min(own, lag.value_or(own));
    }
    return lag.value_or(0);
}

/// Gives the standby the state in which a failover would compare it.
void settle(server_facts& standby, std::uint64_t position, const failover_config& config)
{
    if (standby.is_receiving) standby.received_lsn = std::max(standby.received_lsn, position);
    if (standby.replay != replay_activity::paused) standby.lsn = standby.received_lsn;
    if (!config.seals_standbys() || !standby.may_alter_system) return;
    standby.seal = "forecast";
    standby.is_receiving = false;
    standby.receiver_pid = 0;
}

}  // namespace

failover_forecast forecast_failover(cluster_record record, cluster_evidence observed,
                                    const failover_config& config)
{
    const auto server = [&observed](int id) -> auto& {
        return observed.servers.at(static_cast<std::size_t>(id));
    };
    auto& primary = server(record.primary);
    const auto end = known_end_of_wal(record, observed);
    std::optional<std::uint64_t> confirmable;
    for (auto& each : observed.servers) {
        if (!is_current_standby(record, each)) continue;
        const auto lag = receive_lag(primary.facts, standby_name_of(record, each));
        const bool confirms =
            each.facts.is_receiving && record.node(each.id()).sync != sync_role::none;
        settle(each.facts, end - std::min(end, lag), config);
        if (confirms) confirmable = std::max(each.facts.received_lsn, confirmable.value_or(0));
    }
    // The last confirmation may be newer than the probe of the standby that has sent it.
    if (confirmable) record.sync.confirmed_lsn = std::min(record.sync.confirmed_lsn, *confirmable);
    primary.answers = false;
    primary.is_absent = primary.is_lost = primary.has_failed = true;

    if (const auto transfer = choose_wal_transfer(record, observed, config, false);
        transfer.to >= 0 && (config.seals_standbys() || config.auto_promote)) {
        auto& fetching = server(transfer.to).facts;
        fetching.lsn = fetching.received_lsn = server(transfer.from).facts.received_lsn;
    }
    auto chosen = choose_candidate(record, observed, config, false);
    if (chosen.node < 0) return {.obstacle = std::move(chosen.reason)};
    auto unsealed = missing_seals(record, observed, config, server(chosen.node));
    const bool lacks_seals = !unsealed.empty();
    return {.obstacle = std::move(unsealed), .lacks_only_seals = lacks_seals};
}

}  // namespace pgtorii::ha
