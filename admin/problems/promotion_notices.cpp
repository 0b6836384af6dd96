#include "admin/problems/promotion_notices.hpp"

#include "admin/problems/certificate_problems.hpp"
#include "admin/problems/notices.hpp"
#include "admin/problems/server_problems.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::admin::problems {
namespace {

/// The beginnings of the names of parameters that are not compared.
constexpr std::string_view uncompared_prefixes[] = {
    // They describe the host, or the session of the survey.
    "application_name", "bonjour", "client_encoding", "cluster_name", "config_file",
    "data_directory", "external_pid_file", "hba_file", "huge_pages_status", "ident_file",
    "krb_server_keyfile", "listen_addresses", "log_directory", "log_filename", "max_stack_depth",
    "num_os_semaphores", "port", "server_version", "shared_memory_size", "ssl_ca_file",
    "ssl_cert_file", "ssl_crl_", "ssl_dh_params_file", "ssl_key_file", "ssl_library",
    "stats_temp_directory", "syslog_ident", "transaction_isolation", "transaction_read_only",
    "unix_socket_directories",
    // They apply only to standbys.
    "hot_standby", "in_hot_standby", "max_standby_", "primary_", "promote_trigger_file",
    "recovery_", "restore_command", "sync_replication_slots", "wal_receiver_",
    // pgtorii sets them, or other rules examine them.
    "archive_", "full_page_writes", "wal_keep_size", "wal_log_hints", "synchronized_standby_slots",
    "synchronous_standby_names"};

std::string_view value_of(const server_survey& server, std::string_view name)
{
    const auto found = server.settings.find(name);
    return found == server.settings.end() ? "the default" : std::string_view{found->second};
}

bool archives(const server_survey& server)
{
    return server.settings.contains("archive_mode") &&
           (server.settings.contains("archive_command") ||
            server.settings.contains("archive_library"));
}

/// Returns the surveyed servers of a replicated cluster.
std::vector<const ha::server_evidence*> surveyed_servers(const site_facts& site)
{
    const auto& cluster = site.conf.cluster;
    if (!cluster.compares_histories() ||
        std::ranges::count(cluster.nodes, true, &ha::node_config::is_configured) < 2)
        return {};
    auto found = site.responding();
    std::erase_if(found, [&site](const auto* each) {
        return each->config.is_discovered || !site.survey_of(*each).is_known;
    });
    return found;
}

/// Calls `compare` with the surveys of a standby that may be promoted, by whomever, and of the
/// primary. Returns its findings as notices about that standby.
std::vector<problem> compare_with_primary(const site_facts& site, auto compare)
{
    std::vector<problem> found;
    const auto* const primary = site.evidence.find(site.record.primary);
    if (!primary || !site.survey_of(*primary).is_known) return found;
    for (const auto* each : surveyed_servers(site)) {
        if (!is_candidate(*each)) continue;
        std::optional<problem> one = compare(site.survey_of(*each), site.survey_of(*primary));
        if (!one) continue;
        one->level = severity::notice;
        one->node = each->id();
        found.push_back(std::move(*one));
    }
    return found;
}

std::vector<std::string> list_differences(const configuration& conf, const server_survey& standby,
                                          const server_survey& primary)
{
    constexpr std::size_t listed_count_max = 8;
    std::set<std::string_view> names;
    for (const auto* each : {&standby, &primary}) {
        for (const auto& [name, value] : each->settings) names.insert(name);
    }
    std::vector<std::string> differences;
    for (const auto name : names) {
        const auto is_prefix = [name](std::string_view each) { return name.starts_with(each); };
        if (value_of(standby, name) != value_of(primary, name) &&
            !standby.login_defaults.contains(name) && !primary.login_defaults.contains(name) &&
            !is_muted(conf, "parameters_differ", name) &&
            std::ranges::none_of(uncompared_prefixes, is_prefix))
            differences.push_back(fmt::format("{} is {}, but {} on the primary", name,
                                              value_of(standby, name), value_of(primary, name)));
    }
    if (const auto count = differences.size(); count > listed_count_max) {
        differences.resize(listed_count_max);
        differences.push_back(fmt::format("and {} more", count - listed_count_max));
    }
    return differences;
}

}  // namespace

std::vector<problem> compare_archiving(const site_facts& site)
{
    return compare_with_primary(
        site, [](const auto& standby, const auto& primary) -> std::optional<problem> {
            if (!archives(primary) || archives(standby)) return std::nullopt;
            return problem{.message = "after a promotion of this node, no WAL will be archived",
                           .detail = "The primary archives, but this node lacks archive_mode or "
                                     "archive_command.",
                           .hint = "Set both on this node. A new archive_mode needs a restart."};
        });
}

std::vector<problem> compare_login_rules(const site_facts& site)
{
    return compare_with_primary(
        site, [](const auto& standby, const auto& primary) -> std::optional<problem> {
            if (standby.client_hba_hash.empty() || primary.client_hba_hash.empty() ||
                standby.client_hba_hash == primary.client_hba_hash)
                return std::nullopt;
            return problem{
                .message = "after a promotion of this node, other login rules will apply",
                .detail = "Its pg_hba.conf differs from that of the primary.",
                .hint = "Compare pg_hba_file_rules on both, use the same rules, and reload the "
                        "servers."};
        });
}

std::vector<problem> compare_parameters(const site_facts& site)
{
    return compare_with_primary(
        site, [&site](const auto& standby, const auto& primary) -> std::optional<problem> {
            const auto differences = list_differences(site.conf, standby, primary);
            if (differences.empty()) return std::nullopt;
            return problem{
                .message = "after a promotion of this node, other parameter values will apply",
                .detail = fmt::format("{}.", fmt::join(differences, "; ")),
                .hint = "Use the same values on all servers, and reload or restart them. For an "
                        "intended difference, add parameters_differ:NAME to muted_notices."};
        });
}

std::vector<problem> find_rewind_obstacles(const site_facts& site)
{
    std::vector<problem> found;
    if (!site.failover().promotes()) return found;
    for (const auto* each : surveyed_servers(site)) {
        const auto add = [&](const char* subject, std::string_view effect, const char* cause,
                             const char* hint) {
            found.push_back({.level = severity::notice,
                             .node = each->id(),
                             .subject = subject,
                             .message = fmt::format("after a failover, pg_rewind {}", effect),
                             .detail = cause,
                             .hint = hint});
        };
        const auto is_set = [&](const char* name) {
            return site.survey_of(*each).settings.contains(name);
        };
        if (!is_set("data_checksums") && !is_set("wal_log_hints"))
            add("wal_log_hints", "cannot repair this node",
                "data checksums and wal_log_hints are off",
                "Enable wal_log_hints on this node, and restart it.");
        if (is_set("full_page_writes"))
            add("full_page_writes", "cannot copy from this node", "full_page_writes is off",
                "Enable full_page_writes on this node.");
        if (!is_set("wal_keep_size") && !is_set("wal_keep_segments") && !is_set("restore_command"))
            add("wal_keep_size", "may lack WAL that a checkpoint on this node has removed",
                "It keeps no WAL, and cannot restore any.",
                "Set wal_keep_size or restore_command on this node.");
    }
    return found;
}

std::vector<problem> find_fixed_timelines(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto* each : surveyed_servers(site)) {
        const auto timeline = site.survey_of(*each).setting("recovery_target_timeline");
        if (!each->is_standby() || timeline.empty()) continue;
        found.push_back(
            {.level = severity::notice,
             .node = each->id(),
             .message = "after a failover, this standby will not follow the new primary",
             .detail = fmt::format("recovery_target_timeline is {}.", timeline),
             .hint = "Set recovery_target_timeline = latest on this node, and restart it."});
    }
    return found;
}

std::vector<problem> find_unbounded_copies(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto* each : surveyed_servers(site)) {
        const bool has_copies = std::ranges::any_of(site.record.slots, [each](const auto& slot) {
            return slot.node == each->id() && slot.standby < 0;
        });
        if (!each->is_standby() || !has_copies ||
            site.survey_of(*each).settings.contains("max_slot_wal_keep_size"))
            continue;
        found.push_back(
            {.level = severity::notice,
             .node = each->id(),
             .message = "copies of replication slots can fill the disk of this standby",
             .detail = "They retain WAL without a limit while no pgtorii advances them.",
             .hint = "Set max_slot_wal_keep_size on this node, or synchronize_slots = off."});
    }
    return found;
}

std::vector<problem> find_expiring_server_certificates(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto& each : site.evidence.servers)
        append(found, find_expiring_server_certificate(each, site.now));
    for (auto& each : found) each.level = severity::notice;
    return found;
}

}  // namespace pgtorii::admin::problems
