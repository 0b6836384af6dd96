#include "admin/problems/failover_problems.hpp"

#include "ha/view/cluster_view.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>

namespace pgtorii::admin::problems {
namespace {

std::string remedy_for(const configuration& conf, const ha::failover_forecast& forecast,
                       const ha::cluster_record& record)
{
    if (forecast.lacks_only_seals)
        return "They cannot be sealed without ALTER SYSTEM. Make sr_check_user a superuser and "
               "enable allow_alter_system, set fence_command, or set failover_synchronous_guard = "
               "off.";
    if (record.sync.externals.empty() || !conf.cluster.failover.requires_proof())
        return record.sync.count > 0 && !record.sync.is_owned
                   ? "Make the standbys stream and catch up, remove retired ones from "
                     "synchronous_standby_names, or set synchronous_mode = on."
                   : "Make the standbys stream and catch up.";
    // The primary's own name is never inferred, because a clone can stream under it.
    return fmt::format(
        "The synchronous standby \"{0}\" is not a backend. If that is the name of a node, set its "
        "backend_application_nameN; for the primary, backend_application_name{1} = '{0}'. "
        "Otherwise remove it from synchronous_standby_names, or set synchronous_mode = on. To fail "
        "over at the risk of losing commits, set failover_synchronous_guard = off.",
        record.sync.externals.front().name, record.primary);
}

}  // namespace

ha::failover_forecast forecast_of(const configuration& conf, const ha::cluster_evidence& evidence,
                                  const ha::cluster_record& record)
{
    const auto* const primary = evidence.find(record.primary);
    const bool has_standby =
        std::ranges::any_of(evidence.servers, &ha::server_evidence::is_standby);
    if (!conf.cluster.failover.promotes() || !record.has_history || record.plan.is_active() ||
        !primary || !primary->is_writable() || primary->config.disallow_failover || !has_standby)
        return {};
    return ha::forecast_failover(record, evidence, conf.cluster.failover);
}

std::optional<problem> find_failover_obstacle(const configuration& conf,
                                              const ha::failover_forecast& forecast,
                                              const ha::cluster_record& record)
{
    if (forecast.obstacle.empty()) return std::nullopt;
    return problem{
        .code = "no_failover_candidate",
        .message = fmt::format("no standby will be promoted automatically if the primary fails{}",
                               forecast.lacks_only_seals ? " but still sends WAL" : ""),
        .detail = forecast.obstacle,
        .hint = remedy_for(conf, forecast, record),
        // After a start or a change of primary, the standbys are verified and listed within
        // seconds.
        .grace = ha::outage::grace};
}

std::vector<problem> find_fixed_conninfos(const configuration& conf,
                                          const ha::cluster_evidence& evidence,
                                          const server_surveys& surveys)
{
    std::vector<problem> found;
    for (const auto& [node, survey] : surveys) {
        const auto* const server = evidence.find(node);
        if (!conf.cluster.failover.seals_standbys() || !survey.has_fixed_conninfo || !server ||
            !server->is_standby())
            continue;
        found.push_back(
            {.code = "standby_cannot_be_sealed",
             .node = node,
             .message = "standby can be neither sealed nor repointed, which can block a failover",
             .detail = "Its primary_conninfo is set on the command line.",
             .hint = "Move primary_conninfo to a configuration file, and restart the standby."});
    }
    return found;
}

std::optional<problem> find_unguarded_failover(const configuration& conf,
                                               const ha::cluster_record& record)
{
    const auto& rules = conf.cluster.failover;
    if (!rules.promotes() || rules.requires_proof() ||
        rules.guard != config::sync_guard::automatic || record.sync.count == 0)
        return std::nullopt;
    return problem{.code = "failover_unguarded",
                   .level = severity::notice,
                   .message = "failover_command can lose synchronous commits",
                   .detail = "It runs even if the standby that has confirmed them is unreachable.",
                   .hint = "Set failover_synchronous_guard = on to block such a failover, or off "
                           "to accept the loss."};
}

}  // namespace pgtorii::admin::problems
