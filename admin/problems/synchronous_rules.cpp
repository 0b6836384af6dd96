#include "admin/problems/synchronous_rules.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"
#include "ha/view/cluster_view.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace pgtorii::admin::problems {
namespace {

using server = ha::server_evidence;

/// The servers are probed at different moments, so a change of roles can look like a fault.
std::vector<problem> with_grace(std::vector<problem> found)
{
    for (auto& each : found) each.grace = ha::outage::grace;
    return found;
}

std::string standby_names_setting(const server& node)
{
    return node.facts.synchronous_names.value_or("");
}

ha::standby_names synchronous_standbys_of(const server& node)
{
    return ha::parse_standby_names(standby_names_setting(node));
}

int required_confirmations(const server& node)
{
    return node.facts.commits_locally ? 0 : synchronous_standbys_of(node).count;
}

/// Returns a record with nothing but the application_name that each node had as a standby.
ha::cluster_record recorded_names(const site_facts& site)
{
    ha::cluster_record names;
    for (const auto& node : site.conf.cluster.nodes)
        names.edit(node.id).name = site.record.node(node.id).name;
    return names;
}

bool uses_synchronous_mode(const site_facts& site)
{
    return site.conf.values.synchronous_mode != config::sync_mode::off;
}

/// Returns the primary if the user maintains synchronous_standby_names, and otherwise null.
const server* primary_with_own_list(const site_facts& site)
{
    return !uses_synchronous_mode(site) && site.failover().is_managed ? site.primary() : nullptr;
}

std::vector<problem> find_unusable_node_names(const configuration& conf)
{
    std::vector<problem> found;
    std::map<std::string, int> owners;
    for (const auto& node : conf.cluster.nodes) {
        if (!node.is_configured) continue;
        const auto name = ha::normalized_name(node.application_name);
        std::string message;
        if (name.empty() || name == "*")
            message = fmt::format("synchronous_mode requires a name for node {}", node.id);
        else if (const auto [owner, is_new] = owners.emplace(name, node.id); !is_new)
            message = fmt::format("synchronous_mode requires unique names, but nodes {} and {} "
                                  "are both named \"{}\"",
                                  owner->second, node.id, name);
        if (message.empty()) continue;
        found.push_back(
            {.level = severity::error,
             .subject = fmt::format("backend_application_name{}", node.id),
             .message = std::move(message),
             .hint = fmt::format("Set backend_application_name{} to a unique name, and use it as "
                                 "application_name in that node's primary_conninfo.",
                                 node.id)});
    }
    return found;
}

bool is_name_used_by_another(const site_facts& site, const server& node)
{
    const auto name = ha::normalized_name(node.config.application_name);
    const auto is_same = [&name](const ha::replication_row& row) {
        return ha::normalized_name(row.application_name) == name;
    };
    std::ptrdiff_t use_count = 0;
    for (const auto* each : site.responding())
        use_count += std::ranges::count_if(each->facts.receivers, is_same);
    return !name.empty() && use_count > (node.is_standby() ? 1 : 0);
}

std::vector<problem> find_unmet_requirements(const site_facts& site, const server& node)
{
    std::vector<problem> found;
    const auto add = [&](severity level, const char* subject, std::string message,
                         const char* hint) {
        found.push_back({.level = level,
                         .node = node.id(),
                         .subject = subject,
                         .message = std::move(message),
                         .hint = hint});
    };
    const auto& survey = site.survey_of(node);
    if (survey.is_known && survey.version < 130000)
        add(severity::error, "version", "synchronous_mode requires PostgreSQL 13 or later",
            "Upgrade the servers, or set synchronous_mode = off.");
    if (!node.facts.may_alter_system)
        add(severity::error, "allow_alter_system",
            "synchronous_mode cannot run ALTER SYSTEM on this node",
            "Make sr_check_user a superuser, and enable allow_alter_system.");
    if (survey.files.is_unwritable && !node.is_standby())
        add(severity::warning, "postgresql.auto.conf",
            "synchronous_mode cannot replace postgresql.auto.conf on this node",
            "Make that file and the data directory writable by the user that runs PostgreSQL.");
    if (const auto level = survey.setting("synchronous_commit");
        level == "off" || level == "local" || level == "remote_write")
        add(severity::warning, "synchronous_commit",
            fmt::format("synchronous_mode does not protect commits with synchronous_commit = {}",
                        level),
            "Set synchronous_commit = on on this node.");
    if (is_name_used_by_another(site, node))
        add(severity::error, "application_name",
            fmt::format("synchronous_mode requires unique names, but another WAL receiver uses "
                        "this node's name \"{}\"",
                        node.config.application_name),
            "Find it in pg_stat_replication, and change its application_name.");
    return found;
}

std::optional<problem> find_too_few_for_strict_mode(const site_facts& site)
{
    const auto standby_count = std::ranges::count_if(site.evidence.servers, [](const server& each) {
        return each.is_standby() && !each.facts.has_apply_delay;
    });
    if (!site.failover().is_managed ||
        site.failover().synchronous_mode != config::sync_mode::strict || standby_count >= 2)
        return std::nullopt;
    return problem{.message =
                       "with synchronous_mode = strict, commits will wait if one server fails",
                   .detail = "there are fewer than two running standbys without an apply delay",
                   .hint = "Start or add a standby, or set synchronous_mode = on."};
}

/// Only the standbys that stream directly from the primary confirm commits.
std::optional<problem> find_wait_after_standby_failure(const server& primary)
{
    const int needed = required_confirmations(primary);
    const auto listed = synchronous_standbys_of(primary);
    std::vector<std::string> names;
    for (const auto& row : primary.facts.receivers) {
        // A receiver that reports no flush position is async, whatever its name.
        if (listed.matches(row.application_name) && row.sync_state != "async")
            names.push_back(row.application_name);
    }
    if (needed == 0 || std::ssize(names) > needed) return std::nullopt;
    const bool waits_now = std::ssize(names) < needed;
    return problem{
        .node = primary.id(),
        .message = waits_now ? "commits wait"
                             : fmt::format("commits will wait if standby \"{}\" fails",
                                           fmt::join(names, "\" or \"")),
        .detail = fmt::format(
            "{} standbys in synchronous_standby_names = '{}' stream directly from this node",
            waits_now ? "too few" : "no other", standby_names_setting(primary)),
        .hint = "Set synchronous_mode = on, or list another standby that streams from this node."};
}

/// Returns what can delay WAL replay on the standby, or "". It matters because a standby connects
/// to a new primary only when it has replayed the WAL that it has.
std::string_view replay_obstacle(const site_facts& site, const server& standby)
{
    if (standby.facts.has_apply_delay) return "recovery_min_apply_delay";
    if (standby.facts.replay == ha::replay_activity::paused) return "pg_wal_replay_pause()";
    return site.survey_of(standby).has_unlimited_replay_delay() ? "max_standby_streaming_delay = -1"
                                                                : "";
}

std::optional<problem> find_wait_after_failover(const site_facts& site, const server& candidate)
{
    const auto listed = synchronous_standbys_of(candidate);
    const auto names = recorded_names(site);
    int undelayed_count = 0;
    std::vector<std::string> delayed;
    for (const auto& each : site.evidence.servers) {
        if (!each.config.is_configured || &each == site.primary() || &each == &candidate) continue;
        if (const auto name = ha::standby_name_of(names, each);
            !name.empty() && !listed.matches(name))
            continue;
        if (const auto obstacle = replay_obstacle(site, each); obstacle.empty())
            ++undelayed_count;
        else
            delayed.push_back(fmt::format("{} holds up replay on node {}", obstacle, each.id()));
    }
    if (undelayed_count >= listed.count) return std::nullopt;
    if (undelayed_count + std::ssize(delayed) >= listed.count)
        return problem{.node = candidate.id(),
                       .message =
                           fmt::format("after a failover to this node, commits will wait while {}",
                                       fmt::join(delayed, " and ")),
                       .hint = "Set synchronous_mode = on, remove the delay, or add a standby."};
    return problem{.node = candidate.id(),
                   .message = "after a failover to this node, commits will wait",
                   .detail = fmt::format("too few of the remaining standbys match its "
                                         "synchronous_standby_names = '{}'",
                                         standby_names_setting(candidate)),
                   .hint = "Set synchronous_mode = on, list the other standbys in "
                           "synchronous_standby_names on this node, or add a standby."};
}

std::optional<problem> find_external_standbys(const site_facts& site, const server& primary)
{
    if (!site.failover().promotes() || site.failover().requires_proof()) return std::nullopt;
    auto record = recorded_names(site);
    ha::track_synchronous_set(record, site.evidence, primary);
    if (std::ssize(record.sync.externals) < std::max(record.sync.count, 1)) return std::nullopt;
    return problem{.node = primary.id(),
                   .message = "a failover can lose synchronous commits",
                   .detail = fmt::format("the synchronous standby \"{}\" is not a backend",
                                         record.sync.externals.front().name),
                   .hint = "Set backend_application_nameN to the name of each node, and list only "
                           "those in synchronous_standby_names, or set synchronous_mode = on. To "
                           "block such a failover, set failover_synchronous_guard = on."};
}

std::optional<problem> find_weaker_setting(const server& primary, const server& candidate)
{
    const int count = required_confirmations(candidate);
    if (count >= required_confirmations(primary)) return std::nullopt;
    const bool is_local = candidate.facts.commits_locally;
    return problem{
        .node = candidate.id(),
        .message = fmt::format("after a failover to this node, {}",
                               count == 0 ? "replication will be asynchronous"
                                          : "fewer standbys will confirm a commit"),
        .detail = is_local ? "its synchronous_commit is local or off"
                           : fmt::format(
                                 "its synchronous_standby_names is '{}', but the primary's is '{}'",
                                 standby_names_setting(candidate), standby_names_setting(primary)),
        .hint =
            is_local
                ? "Set synchronous_commit = on on this node."
                : "Set synchronous_standby_names on every server, or set synchronous_mode = on."};
}

}  // namespace

std::vector<problem> find_synchronous_mode_obstacles(const site_facts& site)
{
    if (!uses_synchronous_mode(site)) return {};
    if (!site.failover().is_managed)
        return {{.level = severity::error,
                 .message = "synchronous_mode requires streaming replication mode with "
                            "cluster_manager = builtin and without ALWAYS_PRIMARY",
                 .hint = "Set synchronous_mode = off, and configure synchronous replication in "
                         "the cluster manager or on the servers."}};
    auto found = find_unusable_node_names(site.conf);
    if (!site.failover().promotes())
        found.push_back({.level = severity::error,
                         .message = "synchronous_mode requires automatic failover",
                         .hint = "Set auto_promote = on, or set failover_command."});
    for (const auto* each : site.responding()) append(found, find_unmet_requirements(site, *each));
    return with_grace(std::move(found));
}

std::vector<problem> find_wrong_standby_names(const site_facts& site)
{
    std::vector<problem> found;
    if (site.failover().synchronous_mode == config::sync_mode::off) return found;
    for (const auto* each : site.responding()) {
        const auto& name = each->config.application_name;
        const auto& used = each->facts.standby_name;
        if (!each->is_standby() || name.empty() || used.empty() ||
            ha::normalized_name(used) == ha::normalized_name(name))
            continue;
        found.push_back(
            {.level = severity::error,
             .node = each->id(),
             .message = "synchronous_mode cannot use this standby",
             .detail = fmt::format("it streams as \"{}\", but backend_application_name{} is \"{}\"",
                                   used, each->id(), name),
             .hint = fmt::format("Set application_name={} in its primary_conninfo, and reload it.",
                                 name)});
    }
    return found;
}

std::vector<problem> find_waiting_commits(const site_facts& site)
{
    std::vector<problem> found;
    append(found, find_too_few_for_strict_mode(site));
    if (const auto* const primary = primary_with_own_list(site)) {
        append(found, find_wait_after_standby_failure(*primary));
        for (const auto* each : site.candidates())
            append(found, find_wait_after_failover(site, *each));
    }
    return with_grace(std::move(found));
}

std::vector<problem> find_unprotected_commits(const site_facts& site)
{
    std::vector<problem> found;
    if (const auto* const primary = primary_with_own_list(site)) {
        append(found, find_external_standbys(site, *primary));
        for (const auto* each : site.candidates())
            append(found, find_weaker_setting(*primary, *each));
    }
    return with_grace(std::move(found));
}

}  // namespace pgtorii::admin::problems
