#include "admin/problems/failover_problems.hpp"

#include "admin/problems/wording.hpp"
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

std::vector<problem> find_unreloadable_servers(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto* each : site.responding()) {
        const auto& error = site.survey_of(*each).files.reload_error;
        if (!site.failover().seals_standbys() || error.empty()) continue;
        found.push_back(
            {.level = severity::error,
             .node = each->id(),
             .message = "the server cannot reload its configuration, which can block a failover",
             .detail = shortened(error),
             .hint = "Correct that file."});
    }
    return found;
}

std::vector<problem> find_unsealable_standbys(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto* each : site.responding()) {
        if (!site.failover().seals_standbys() || !each->is_standby()) continue;
        const auto add = [&](const char* cause, const char* hint) {
            found.push_back(
                {.node = each->id(),
                 .message =
                     "standby can be neither sealed nor repointed, which can block a failover",
                 .detail = cause,
                 .hint = hint});
        };
        if (const auto& survey = site.survey_of(*each); survey.has_fixed_conninfo)
            add("Its primary_conninfo is set on the command line.",
                "Move primary_conninfo to a configuration file, and restart the standby.");
        else if (survey.files.is_unwritable)
            add("Its postgresql.auto.conf or data directory is not writable.",
                "Make both writable by the user that runs PostgreSQL.");
    }
    return found;
}

std::vector<problem> find_missing_alter_system(const site_facts& site)
{
    std::vector<problem> found;
    const auto& rules = site.failover();
    if (!rules.promotes() || !site.primary()) return found;
    for (const auto* each : site.responding()) {
        if (each->facts.may_alter_system) continue;
        if (!rules.restart_command.empty())
            found.push_back(
                {.level = severity::error,
                 .node = each->id(),
                 .subject = "restart_command",
                 .message =
                     "a switchover with restart_command cannot run ALTER SYSTEM on this node",
                 .hint = "Make sr_check_user a superuser, and enable allow_alter_system."});
        if (rules.moves_standbys() && each->facts.is_superuser == true)
            found.push_back(
                {.level = severity::error,
                 .node = each->id(),
                 .subject = "auto_promote",
                 .message = "auto_promote cannot make this node follow a new primary",
                 .detail = "allow_alter_system is off",
                 .hint = "Enable allow_alter_system on this node, or set follow_primary_command."});
    }
    return found;
}

std::vector<problem> find_unguarded_failover(const site_facts& site)
{
    const auto& rules = site.failover();
    if (!rules.promotes() || rules.requires_proof() ||
        rules.guard != config::sync_guard::automatic || site.record.sync.count == 0)
        return {};
    return {{.level = severity::notice,
             .message = "failover_command can lose synchronous commits",
             .detail = "It runs even if the standby that has confirmed them is unreachable.",
             .hint = "Set failover_synchronous_guard = on to block such a failover, or off to "
                     "accept the loss."}};
}

}  // namespace pgtorii::admin::problems
