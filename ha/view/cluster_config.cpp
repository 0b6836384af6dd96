#include "ha/view/cluster_config.hpp"

#include "config/parameters/database_names.hpp"

#include <algorithm>
#include <string_view>

namespace pgtorii::ha {
namespace {

check_login role_login_of(const config::settings& settings)
{
    return {.user = settings.sr_check_user,
            .database = settings.sr_check_database,
            .password = plain_password(settings.sr_check_password)};
}

check_login health_login_of(const config::backend& backend)
{
    return {.user = backend.health_check_user,
            .database = backend.health_check_database,
            .password = plain_password(backend.health_check_password)};
}

check_login completed(check_login login)
{
    if (login.user.empty()) login.user = "postgres";
    if (login.database.empty()) login.database = "postgres";
    return login;
}

node_config node_of(const config::settings& settings, const config::backend& backend, int id)
{
    node_config node;
    node.id = id;
    node.is_configured = backend.configured;
    node.hostname = backend.backend_hostname;
    node.port = backend.backend_port;
    const auto address = node.hostname + ":" + std::to_string(node.port);
    if (node.is_configured && !(settings.use_watchdog && is_local_address(address)))
        node.identity = address;
    node.weight = backend.backend_weight;
    node.data_directory = backend.backend_data_directory;
    node.application_name = backend.backend_application_name;
    node.always_primary = backend.backend_flag.always_primary;
    node.disallow_failover = !backend.backend_flag.allow_to_failover;
    node.failover_priority = backend.backend_failover_priority;
    const auto of_role = role_login_of(settings);
    const auto of_health = health_login_of(backend);
    const bool has_role_user = !of_role.user.empty();
    const bool has_health_user = !of_health.user.empty();
    node.login = completed(has_role_user ? of_role : of_health);
    node.health_login = completed(has_role_user && !has_health_user ? of_role : of_health);
    node.connect_timeout = backend.connect_timeout;
    node.check_timeout = backend.health_check_timeout;
    // A changed role or address must be noticed, whether lag is measured or not.
    const bool has_sr_check = settings.sr_check_period.count() > 0;
    node.look_period = has_sr_check ? settings.sr_check_period : backend.health_check_period;
    node.health_period = backend.health_check_period;
    node.failure_count_max = backend.health_check_max_retries;
    node.retry_delay = backend.health_check_retry_delay;
    node.checks_writes = settings.health_check_write;
    node.needs_identifier = settings.backend_discovery != config::discovery_source::off;
    return node;
}

config::backend default_backend(const config::settings& settings)
{
    config::backend backend;
    backend.health_check_period = settings.health_check_period;
    backend.health_check_timeout = settings.health_check_timeout;
    backend.health_check_user = settings.health_check_user;
    backend.health_check_password = settings.health_check_password;
    backend.health_check_database = settings.health_check_database;
    backend.health_check_max_retries = settings.health_check_max_retries;
    backend.health_check_retry_delay = settings.health_check_retry_delay;
    backend.connect_timeout = settings.connect_timeout;
    return backend;
}

delay_config delay_of(const config::settings& settings)
{
    delay_config delay;
    delay.is_measured =
        settings.backend_clustering_mode == config::clustering_mode::streaming_replication &&
        settings.sr_check_period > std::chrono::seconds::zero();
    delay.command = settings.replication_delay_source_cmd;
    delay.by_time = measures_delay_by_time(settings);
    delay.command_timeout = settings.replication_delay_source_timeout;
    delay.period = settings.sr_check_period;
    delay.logging = settings.log_standby_delay;
    delay.threshold_bytes = settings.delay_threshold;
    delay.threshold_time = settings.delay_threshold_by_time;
    return delay;
}

failover_config failover_of(const config::settings& settings)
{
    const bool has_fixed_primary =
        std::ranges::any_of(settings.backends, [](const config::backend& each) {
            return each.configured && each.backend_flag.always_primary;
        });
    failover_config failover;
    failover.is_managed =
        settings.backend_clustering_mode == config::clustering_mode::streaming_replication &&
        settings.cluster_manager == config::failover_manager::builtin && !has_fixed_primary;
    failover.auto_promote = settings.auto_promote;
    failover.is_by_id = settings.failover_candidate == config::candidate_rule::main;
    failover.has_manager = settings.cluster_manager != config::failover_manager::builtin;
    failover.asks_patroni = settings.cluster_manager == config::failover_manager::patroni &&
                            !settings.patroni_urls.items.empty();
    failover.detaches_false_primary = settings.detach_false_primary;
    failover.lag_max = settings.failover_max_lag;
    failover.startup_grace = settings.failover_startup_grace;
    failover.guard = settings.failover_synchronous_guard;
    if (failover.is_managed) failover.synchronous_mode = settings.synchronous_mode;
    failover.synchronous_node_count = settings.synchronous_node_count;
    failover.synchronizes_slots = settings.synchronize_slots;
    if (failover.has_manager) return failover;
    failover.failover_command = settings.failover_command;
    failover.failback_command = settings.failback_command;
    failover.follow_primary_command = settings.follow_primary_command;
    failover.fence_command = settings.fence_command;
    failover.restart_command = settings.restart_command;
    return failover;
}

}  // namespace

int cluster_config::flagged_primary() const
{
    for (const auto& node : nodes) {
        if (node.is_configured && node.always_primary) return node.id;
    }
    return -1;
}

std::string plain_password(const std::string& configured)
{
    constexpr std::string_view plain_text_prefix = "TEXT";
    const bool has_prefix = configured.starts_with(plain_text_prefix);
    return has_prefix ? configured.substr(plain_text_prefix.size()) : configured;
}

bool is_local_address(std::string_view address)
{
    return address.starts_with('/') || address.starts_with(':') ||
           address.starts_with("localhost:") || address.starts_with("127.") ||
           address.starts_with("::1:");
}

bool measures_delay_by_time(const config::settings& settings)
{
    return settings.delay_threshold_by_time.count() > 0 ||
           !settings.replication_delay_source_cmd.empty();
}

node_config node_config_of(const config::settings& settings, const discovered_node& found)
{
    auto backend = default_backend(settings);
    backend.configured = true;
    backend.backend_hostname = found.host;
    backend.backend_port = found.port;
    backend.backend_weight = settings.backend_discovery_weight;
    backend.backend_application_name = found.name;
    auto node = node_of(settings, backend, found.id);
    node.identity.insert(0, discovered_node::identity_prefix);
    node.is_discovered = true;
    node.is_listed_by_primary = settings.backend_discovery == config::discovery_source::query;
    node.is_draining = found.is_draining;
    node.ssl_name = settings.backend_discovery_ssl_name;
    if (node.ssl_name.empty() && settings.backend_discovery == config::discovery_source::dns)
        node.ssl_name = settings.backend_discovery_hostname;
    if (node.ssl_name.ends_with('.')) node.ssl_name.pop_back();
    // This check verifies the server, so it runs even if sr_check_period is 0.
    const auto period_max =
        std::max(settings.backend_discovery_period, std::chrono::milliseconds{1'000});
    if (node.look_period.count() == 0 || node.look_period > period_max)
        node.look_period = period_max;
    return node;
}

cluster_config cluster_config_of(const config::settings& settings,
                                 const std::vector<discovered_node>& discovered)
{
    cluster_config cluster;
    cluster.mode = settings.backend_clustering_mode;
    cluster.is_unused = config::has_only_definitions(settings);
    cluster.trusts_reports = settings.failover_on_backend_error;
    cluster.search_warning_after = settings.search_primary_node_timeout;
    cluster.delay = delay_of(settings);
    cluster.failover = failover_of(settings);
    cluster.has_auto_failback = settings.auto_failback;
    cluster.auto_failback_interval = settings.auto_failback_interval;
    cluster.fails_over_on_shutdown = settings.failover_on_backend_shutdown;
    cluster.keeps_lost_away = cluster.failover.is_managed &&
                              (settings.auto_failback || !settings.failover_command.empty());
    for (const auto& backend : settings.backends) {
        const auto id = static_cast<int>(cluster.nodes.size());
        cluster.nodes.push_back(node_of(settings, backend, id));
    }
    if (settings.backend_discovery == config::discovery_source::off) return cluster;
    cluster.discovery_period = settings.backend_discovery_period;
    // With a single node ID, sessions would not track what they need to use a standby later.
    int last_id = 1;
    for (const auto& each : discovered) last_id = std::max(last_id, each.id);
    for (auto id = static_cast<int>(cluster.nodes.size()); id <= last_id; ++id)
        cluster.nodes.push_back(node_of(settings, default_backend(settings), id));
    for (const auto& each : discovered)
        cluster.nodes[static_cast<std::size_t>(each.id)] = node_config_of(settings, each);
    return cluster;
}

}  // namespace pgtorii::ha
