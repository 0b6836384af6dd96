#include "admin/problems/notices.hpp"

#include "admin/problems/certificate_problems.hpp"
#include "admin/problems/failover_problems.hpp"
#include "admin/problems/server_problems.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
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

bool is_muted(const configuration& conf, std::string_view code, std::string_view subject)
{
    const auto specific = fmt::format("{}:{}", code, subject);
    return std::ranges::any_of(conf.values.muted_notices.items, [&](const std::string& each) {
        return equals_ignoring_case(each, code) || equals_ignoring_case(each, specific);
    });
}

std::vector<problem> as_notices(const configuration& conf, std::vector<problem> found)
{
    std::erase_if(found,
                  [&](const problem& each) { return is_muted(conf, each.code, each.subject); });
    for (auto& each : found) each.level = severity::notice;
    return found;
}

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

std::optional<problem> compare_parameters(const configuration& conf, int node,
                                          const server_survey& standby,
                                          const server_survey& primary)
{
    constexpr std::string_view code = "parameters_differ";
    constexpr std::size_t listed_count_max = 8;
    std::set<std::string_view> names;
    for (const auto* each : {&standby, &primary}) {
        for (const auto& [name, value] : each->settings) names.insert(name);
    }
    std::vector<std::string> differences;
    for (const auto name : names) {
        const auto is_prefix = [name](std::string_view each) { return name.starts_with(each); };
        if (value_of(standby, name) != value_of(primary, name) && !is_muted(conf, code, name) &&
            std::ranges::none_of(uncompared_prefixes, is_prefix))
            differences.push_back(fmt::format("{} is {}, but {} on the primary", name,
                                              value_of(standby, name), value_of(primary, name)));
    }
    if (differences.empty()) return std::nullopt;
    if (const auto count = differences.size(); count > listed_count_max) {
        differences.resize(listed_count_max);
        differences.push_back(fmt::format("and {} more", count - listed_count_max));
    }
    return problem{
        .code = code,
        .node = node,
        .message = "after a promotion of this node, other parameter values will apply",
        .detail = fmt::format("{}.", fmt::join(differences, "; ")),
        .hint = "Use the same values on all servers, and reload or restart them. For an intended "
                "difference, add parameters_differ:NAME to muted_notices."};
}

std::vector<problem> compare_with_primary(const configuration& conf, int node,
                                          const server_survey& standby,
                                          const server_survey& primary)
{
    std::vector<problem> found;
    if (archives(primary) && !archives(standby))
        found.push_back({.code = "archiving_differs",
                         .node = node,
                         .message = "after a promotion of this node, no WAL will be archived",
                         .detail = "The primary archives, but this node lacks archive_mode or "
                                   "archive_command.",
                         .hint = "Set both on this node. A new archive_mode needs a restart."});
    if (!standby.client_hba_hash.empty() && !primary.client_hba_hash.empty() &&
        standby.client_hba_hash != primary.client_hba_hash)
        found.push_back({.code = "hba_differs",
                         .node = node,
                         .message = "after a promotion of this node, other login rules will apply",
                         .detail = "Its pg_hba.conf differs from that of the primary.",
                         .hint = "Compare pg_hba_file_rules on both, use the same rules, and "
                                 "reload the servers."});
    append(found, compare_parameters(conf, node, standby, primary));
    return found;
}

std::vector<problem> find_rewind_obstacles(int node, const server_survey& server)
{
    std::vector<problem> found;
    const auto add = [&](const char* subject, std::string_view effect, const char* cause,
                         const char* hint) {
        found.push_back({.code = "rewind_impossible",
                         .node = node,
                         .subject = subject,
                         .message = fmt::format("after a failover, pg_rewind {}", effect),
                         .detail = cause,
                         .hint = hint});
    };
    const auto is_set = [&server](const char* name) { return server.settings.contains(name); };
    if (!is_set("data_checksums") && !is_set("wal_log_hints"))
        add("wal_log_hints", "cannot repair this node", "data checksums and wal_log_hints are off",
            "Enable wal_log_hints on this node, and restart it.");
    if (is_set("full_page_writes"))
        add("full_page_writes", "cannot copy from this node", "full_page_writes is off",
            "Enable full_page_writes on this node.");
    if (!is_set("wal_keep_size") && !is_set("wal_keep_segments") && !is_set("restore_command"))
        add("wal_keep_size", "may lack WAL that a checkpoint on this node has removed",
            "It keeps no WAL, and cannot restore any.",
            "Set wal_keep_size or restore_command on this node.");
    return found;
}

std::optional<problem> find_fixed_timeline(int node, const server_survey& standby)
{
    if (!standby.settings.contains("recovery_target_timeline")) return std::nullopt;
    return problem{.code = "standby_cannot_follow",
                   .node = node,
                   .message = "after a failover, this standby will not follow the new primary",
                   .detail = fmt::format("recovery_target_timeline is {}.",
                                         value_of(standby, "recovery_target_timeline")),
                   .hint = "Set recovery_target_timeline = latest on this node, and restart it."};
}

std::optional<problem> find_unbounded_copies(int node, const server_survey& standby,
                                             const ha::cluster_record& record)
{
    const bool has_copies = std::ranges::any_of(
        record.slots, [node](const auto& each) { return each.node == node && each.standby < 0; });
    if (!has_copies || standby.settings.contains("max_slot_wal_keep_size")) return std::nullopt;
    return problem{.code = "slot_copies_unbounded",
                   .node = node,
                   .message = "copies of replication slots can fill the disk of this standby",
                   .detail = "They retain WAL without a limit while no pgtorii advances them.",
                   .hint = "Set max_slot_wal_keep_size on this node, or synchronize_slots = off."};
}

}  // namespace

std::vector<problem> find_server_notices(const configuration& conf,
                                         const ha::cluster_evidence& evidence,
                                         const ha::cluster_record& record,
                                         const server_surveys& surveys,
                                         std::chrono::system_clock::time_point now)
{
    const auto survey_of = [&](int node) -> const server_survey* {
        const auto found = surveys.find(node);
        return found != surveys.end() && found->second.is_known ? &found->second : nullptr;
    };
    const bool is_replicated =
        conf.cluster.compares_histories() &&
        std::ranges::count(conf.cluster.nodes, true, &ha::node_config::is_configured) > 1;
    std::vector<problem> found;
    for (const auto& each : evidence.servers) {
        append(found, find_expiring_server_certificate(each, now));
        const auto* const survey = survey_of(each.id());
        if (!is_replicated || !survey || !each.answers || each.config.is_discovered) continue;
        if (conf.cluster.failover.promotes())
            append(found, find_rewind_obstacles(each.id(), *survey));
        if (each.is_standby()) {
            append(found, find_fixed_timeline(each.id(), *survey));
            append(found, find_unbounded_copies(each.id(), *survey, record));
        }
        if (const auto* const primary = survey_of(record.primary); primary && is_candidate(each))
            append(found, compare_with_primary(conf, each.id(), *survey, *primary));
    }
    append(found, find_unguarded_failover(conf, record));
    return as_notices(conf, std::move(found));
}

std::vector<problem> find_watchdog_notices(const configuration& conf,
                                           const ha::watchdog_report& report)
{
    const auto* const self = report.find(report.self);
    if (!self || self->is_witness) return {};
    std::vector<problem> found;
    for (const auto& each : report.members) {
        if (each.is_witness || each.different_settings.empty()) continue;
        found.push_back(
            {.code = "watchdog_settings_differ",
             .subject = std::to_string(each.id),
             .message = fmt::format(
                 "watchdog node {} has different settings, and the leader's apply", each.id),
             .detail = each.different_settings + '.',
             .hint = "Use the same values on all watchdog nodes, and run pgtorii reload."});
    }
    return as_notices(conf, std::move(found));
}

std::vector<problem> find_disk_notices(const configuration& conf,
                                       const std::filesystem::space_info& space)
{
    constexpr std::uintmax_t megabyte = 1024 * 1024;
    if (space.available >= std::min(space.capacity / 10, 1024 * megabyte)) return {};
    return as_notices(
        conf, {{.code = "disk_space_low",
                .message = "the file system of work_dir is nearly full",
                .detail = fmt::format("{} of {} MB are available.", space.available / megabyte,
                                      space.capacity / megabyte),
                .hint = "Free some space. A server or a log on that file system can fail."}});
}

}  // namespace pgtorii::admin::problems
