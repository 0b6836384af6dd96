#include "config/load/cross_checks.hpp"

#include "config/parameters/address_lists.hpp"
#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>

namespace pgtorii::config {
namespace {

using findings = std::vector<finding>;

void check_modes(const settings& values, findings& found)
{
    const auto refuse_mode = [&](const char* mode) {
        found.push_back({severity::error,
                         "backend_clustering_mode",
                         {fmt::format("backend_clustering_mode = {} is not supported: pgtorii does "
                                      "not replicate writes",
                                      mode),
                          "Set up replication in PostgreSQL, and use streaming_replication, "
                          "logical_replication or raw."}});
    };
    if (values.backend_clustering_mode == clustering_mode::native_replication)
        refuse_mode("native_replication");
    if (values.backend_clustering_mode == clustering_mode::snapshot_isolation)
        refuse_mode("snapshot_isolation");
    if (!values.replication_mode) return;
    found.push_back({severity::error,
                     "replication_mode",
                     {"replication_mode = on is not supported: it enabled native replication up to "
                      "Pgpool-II 4.1, and pgtorii does not replicate writes",
                      "Set up replication in PostgreSQL first. Then delete the line, and write "
                      "backend_clustering_mode = streaming_replication."}});
}

void check_backends(const settings& values, findings& found)
{
    for (std::size_t i = 0; i < values.backends.size(); ++i) {
        const auto& node = values.backends[i];
        if (!node.configured || !node.backend_data_directory.empty()) continue;
        for (const auto& [name, command] :
             {std::pair{"recovery_1st_stage_command", &values.recovery_1st_stage_command},
              std::pair{"recovery_2nd_stage_command", &values.recovery_2nd_stage_command}}) {
            if (command->empty()) continue;
            found.push_back(
                {severity::error,
                 name,
                 {fmt::format("{} is set, but backend_data_directory{} is not", name, i),
                  "Online recovery needs the data directory of every backend."}});
        }
    }
}

void check_discovery(const settings& values, findings& found)
{
    using enum discovery_source;
    const auto source = values.backend_discovery;
    if (source == off) return;
    const auto require = [&found](bool is_met, const char* message, const char* hint) {
        if (!is_met) found.push_back({severity::error, "backend_discovery", {message, hint}});
    };
    require(values.cluster_manager != failover_manager::builtin,
            "backend_discovery cannot be used with cluster_manager = builtin",
            "pgtorii promotes only configured backends. If an operator, Patroni or the cloud "
            "performs the failover, set cluster_manager to none or patroni.");
    require(!values.use_watchdog, "backend_discovery cannot be used with use_watchdog",
            "Watchdog nodes need identical node IDs. Run independent instances behind a load "
            "balancer, and set peer_hosts.");
    require(values.backend_clustering_mode == clustering_mode::streaming_replication,
            "backend_discovery requires backend_clustering_mode = streaming_replication",
            "Only physical standbys can be verified against the primary.");
    if (source == patroni)
        return require(
            values.cluster_manager == failover_manager::patroni && !values.patroni_urls.empty(),
            "backend_discovery = patroni requires cluster_manager = patroni and patroni_urls",
            "Set both.");
    const auto is_primary = [](const backend& each) {
        return each.configured && each.backend_flag.always_primary;
    };
    require(std::ranges::any_of(values.backends, is_primary),
            "backend_discovery by dns or query requires a backend with the flag ALWAYS_PRIMARY",
            "Configure the address that always leads to the primary as backend 0, with "
            "backend_flag0 = 'ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER'.");
    require(source != dns || !values.backend_discovery_hostname.empty(),
            "backend_discovery = dns requires backend_discovery_hostname",
            "Set it to a name that resolves to the addresses of all standbys.");
    require(source != query || !values.backend_discovery_query.empty(),
            "backend_discovery = query requires backend_discovery_query",
            "Set it to a query with a column named host.");
}

void check_node_limits(const settings& values, findings& found)
{
    for (const auto& [node, count] : connection_limits(values.node_connection_limit_list)) {
        std::size_t id = values.backends.size();
        const auto read = std::from_chars(node.data(), node.data() + node.size(), id);
        const bool is_node = read.ec == std::errc{} && read.ptr == node.data() + node.size() &&
                             id < values.backends.size() && values.backends[id].configured;
        if (is_node) continue;
        found.push_back({severity::error,
                         "node_connection_limit_list",
                         {fmt::format("node \"{}\" does not exist", node),
                          "Specify a backend by its node ID, as in 1:20."}});
    }
}

/// Pgpool-II starts with it, too, and lets nobody in.
void check_reserve(const settings& values, findings& found)
{
    if (values.reserved_connections < values.num_init_children) return;
    found.push_back(
        {severity::warning,
         "reserved_connections",
         {"reserved_connections is not less than num_init_children: every client will be refused",
          "The client limit is num_init_children minus reserved_connections."}});
}

void check_logins(const settings& values, findings& found)
{
    if (values.enable_pool_hba || values.backend_ssl_cert.empty()) return;
    found.push_back(
        {severity::warning,
         "backend_ssl_cert",
         {"with backend_ssl_cert set and enable_pool_hba = off, clients are not authenticated if a "
          "server uses certificate authentication",
          "Set enable_pool_hba to on, and configure client authentication in pool_hba.conf."}});
}

void check_password_command(const settings& values, findings& found)
{
    if (values.server_password_command.empty()) {
        if (values.server_password_user_list.empty()) return;
        found.push_back({severity::warning,
                         "server_password_user_list",
                         {"server_password_user_list has no effect without server_password_command",
                          "Set server_password_command, or remove the list."}});
    } else if (!values.enable_pool_hba && values.server_user_list.empty()) {
        found.push_back(
            {severity::warning,
             "server_password_command",
             {"with enable_pool_hba = off, server_password_command is not used for the connections "
              "of clients",
              "Set enable_pool_hba to on, and configure client authentication in pool_hba.conf."}});
    }
}

void check_database_names(const settings& values, findings& found)
{
    for (const std::string_view item : values.database_alias_list) {
        const auto name = trimmed(item.substr(0, item.find(':')));
        if (name == "*" || is_database_allowed(values, name)) continue;
        found.push_back({severity::warning,
                         "database_alias_list",
                         {fmt::format("clients are not allowed to connect to database alias {}",
                                      in_quotes(name)),
                          "See allowed_database_list and denied_database_list."}});
    }
}

template <class Slot>
void check_duplicate_definitions(const std::vector<Slot>& slots, std::string_view parameter,
                                 findings& found)
{
    std::map<std::string_view, std::size_t> indexes;
    for (std::size_t i = 0; i < slots.size(); ++i) {
        const auto& definition = slots[i].definition;
        if (!definition) continue;
        const auto [first, is_new] = indexes.try_emplace(definition->name, i);
        if (is_new) continue;
        found.push_back({severity::error,
                         fmt::format("{}{}", parameter, i),
                         {fmt::format("{} is already defined by {}{}", in_quotes(definition->name),
                                      parameter, first->second),
                          "Delete one of the definitions."}});
    }
}

void check_definitions(const settings& values, findings& found)
{
    check_duplicate_definitions(values.database_definitions, "database_definition", found);
    check_duplicate_definitions(values.user_definitions, "user_definition", found);
    std::map<std::string, std::size_t> backend_ids;
    for (std::size_t id = 0; id < values.backends.size(); ++id) {
        const auto& node = values.backends[id];
        if (node.configured)
            backend_ids.emplace(server_host{node.backend_hostname, node.backend_port}.key(), id);
    }
    for (std::size_t i = 0; i < values.database_definitions.size(); ++i) {
        const auto& definition = values.database_definitions[i].definition;
        if (!definition) continue;
        const auto refuse = [&](std::string message, std::string hint) {
            found.push_back({severity::error,
                             fmt::format("database_definition{}", i),
                             {std::move(message), std::move(hint)}});
        };
        if (definition->name == values.console_database)
            refuse(fmt::format("database name {} is reserved for the admin console",
                               in_quotes(definition->name)),
                   "Choose another name.");
        if (definition->is_fallback() && has_managed_cluster(values))
            refuse("the definition of \"*\" leaves no database name for the backends",
                   "Define each name by itself.");
        for (const auto& host : definition->hosts) {
            const auto same = backend_ids.find(host.key());
            if (same == backend_ids.end()) continue;
            refuse(fmt::format("host {} of database {} is backend {}", in_quotes(host.name),
                               in_quotes(definition->name), same->second),
                   "A defined name does not follow failovers. To give a database of the backends "
                   "another name, use database_alias_list.");
        }
    }
}

/// Instances that share a port do not coordinate their failovers.
void check_shared_port(const settings& values, findings& found)
{
    if (!values.so_reuseport) return;
    for (const auto& [name, is_set] :
         {std::pair{"auto_promote", values.auto_promote},
          std::pair{"failover_command", !values.failover_command.empty()},
          std::pair{"use_watchdog", values.use_watchdog}}) {
        if (!is_set) continue;
        found.push_back({severity::error,
                         "so_reuseport",
                         {fmt::format("so_reuseport cannot be used with {}", name),
                          "Each instance could promote a different standby. Leave failover to a "
                          "cluster manager, or turn so_reuseport off."}});
    }
}

void check_watchdog(const settings& values, findings& found)
{
    const auto is_configured = [](const watchdog_node& node) { return node.configured; };
    if (values.use_watchdog &&
        std::none_of(values.watchdog_nodes.begin(), values.watchdog_nodes.end(), is_configured))
        found.push_back({severity::error,
                         "use_watchdog",
                         {"use_watchdog is on, but no wd_port is set",
                          "Set hostname0, wd_port0 and pgpool_port0, and so on for each node."}});
    if (values.use_watchdog && values.wd_ssl &&
        (values.ssl_cert.empty() || values.ssl_key.empty() || values.ssl_ca_cert.empty()))
        found.push_back(
            {severity::error,
             "wd_ssl",
             {"wd_ssl is on, but ssl_cert, ssl_key and ssl_ca_cert are not all set",
              "Set ssl_cert and ssl_key to this host's certificate and key, and ssl_ca_cert to the "
              "CA that signed the certificates of all watchdog nodes."}});
    if (values.use_watchdog && values.wd_lifecheck_method == lifecheck::external)
        found.push_back({severity::warning,
                         "wd_lifecheck_method",
                         {"wd_lifecheck_method = external has no effect: external life checks are "
                          "not supported",
                          "Watchdog nodes always exchange heartbeats. Set wd_lifecheck_method to "
                          "heartbeat, or to query to also test their client ports."}});
    if (values.use_watchdog && !values.failover_when_quorum_exists)
        found.push_back({severity::warning,
                         "failover_when_quorum_exists",
                         {"failover_when_quorum_exists = off does not allow a failover without a "
                          "watchdog quorum",
                          "With three or more nodes, a node without a quorum also holds writes. If "
                          "the other nodes are stopped, run pcp_serve_alone."}});
    if (values.wd_lifecheck_method != lifecheck::heartbeat) return;
    for (std::size_t i = 0; i < values.heartbeats.size(); ++i) {
        const auto& address = values.heartbeats[i];
        if (!address.configured || !address.heartbeat_hostname.empty()) continue;
        // Pgpool-II is as strict with the watchdog off, but from 4.7 on for the own node only.
        found.push_back(
            {values.use_watchdog ? severity::error : severity::warning,
             fmt::format("heartbeat_port{}", i),
             {fmt::format("heartbeat_port{0} is set, but heartbeat_hostname{0} is not", i),
              fmt::format("Set heartbeat_hostname{} too.", i)}});
    }
}

void check_address_lists(const settings& values, findings& found)
{
    for (const auto& each : values.peer_hosts) {
        if (parse_peer_host(each, values.port)) continue;
        found.push_back({severity::error,
                         "peer_hosts",
                         {fmt::format("invalid host \"{}\" in peer_hosts", each),
                          "Write host, host:port or [IPv6 address]:port, separated by commas."}});
    }
    for (const auto& each : values.proxy_protocol_networks) {
        if (parse_cidr_block(each)) continue;
        found.push_back(
            {severity::error,
             "proxy_protocol_networks",
             {fmt::format("invalid network \"{}\" in proxy_protocol_networks", each),
              "Write IP addresses or networks such as 10.0.0.0/24, separated by commas."}});
    }
}

/// peer_hosts shows that there are several instances, but only the watchdog coordinates them.
void check_uncoordinated_failover(const settings& values, findings& found)
{
    if (values.peer_hosts.empty() || values.use_watchdog ||
        values.cluster_manager != failover_manager::builtin)
        return;
    if (!values.auto_promote && values.failover_command.empty() &&
        values.synchronous_mode == sync_mode::off)
        return;
    found.push_back({severity::warning,
                     "peer_hosts",
                     {"the instances in peer_hosts do not coordinate failovers: each can promote "
                      "a different standby",
                      "Set use_watchdog = on, or leave failover to a cluster manager and set "
                      "cluster_manager."}});
}

/// Watchdog nodes don't report writes to each other; only memcached carries invalidations.
void check_watchdog_cache(const settings& values, findings& found)
{
    const auto node_count =
        std::ranges::count(values.watchdog_nodes, true, &watchdog_node::configured);
    if (!values.use_watchdog || node_count < 2 || !values.memory_cache_enabled ||
        values.memqcache_method != cache_store::shmem || values.memqcache_expire.count() != 0 ||
        values.causal_reads == causality::cluster)
        return;
    found.push_back({severity::warning,
                     "memory_cache_enabled",
                     {"each watchdog node has its own query cache, and memqcache_expire is 0: "
                      "after a write through one node, the others return old results indefinitely",
                      "Unless all clients connect to delegate_ip, set memqcache_method to "
                      "memcached, set causal_reads to cluster, or set memqcache_expire."}});
}

void check_causal_reads(const settings& values, findings& found)
{
    const auto warn_of_no_standby = [&found](const char* setting, const char* hint) {
        found.push_back({severity::warning,
                         "causal_reads",
                         {fmt::format("with causal_reads = cluster and {}, neither standbys nor "
                                      "the query cache serve reads",
                                      setting),
                          hint}});
    };
    if (values.causal_reads == causality::cluster) {
        if (values.backend_clustering_mode != clustering_mode::streaming_replication)
            warn_of_no_standby("this backend_clustering_mode",
                               "WAL positions are compared only in streaming_replication mode.");
        else if (values.causal_reads_timeout.count() == 0)
            warn_of_no_standby("causal_reads_timeout = 0",
                               "Each read must wait for a round trip to the primary. Increase "
                               "causal_reads_timeout.");
    } else if (values.causal_reads == causality::global && !values.peer_hosts.items.empty()) {
        found.push_back(
            {severity::warning,
             "causal_reads",
             {"causal_reads = global does not cover writes through the instances in peer_hosts",
              "Set causal_reads to cluster."}});
    }
}

void check_sizes(const settings& values, findings& found)
{
    if (values.process_management_mode == management_mode::dynamic &&
        (values.min_spare_children >= values.max_spare_children ||
         values.max_spare_children > values.num_init_children))
        found.push_back({severity::error,
                         "process_management_mode",
                         {"min_spare_children, max_spare_children and num_init_children are not in "
                          "ascending order",
                          "With process_management_mode = dynamic, min_spare_children must be less "
                          "than max_spare_children, which must not exceed num_init_children."}});
}

}  // namespace

std::vector<finding> cross_check(const settings& values)
{
    findings found;
    check_modes(values, found);
    check_backends(values, found);
    check_discovery(values, found);
    check_node_limits(values, found);
    check_reserve(values, found);
    check_logins(values, found);
    check_password_command(values, found);
    check_database_names(values, found);
    check_definitions(values, found);
    check_shared_port(values, found);
    check_address_lists(values, found);
    check_uncoordinated_failover(values, found);
    check_watchdog(values, found);
    check_watchdog_cache(values, found);
    check_causal_reads(values, found);
    check_sizes(values, found);
    return found;
}

std::vector<diagnostic> warn_if_no_backend(const settings& values, const std::string& file)
{
    if (has_managed_cluster(values) || has_only_definitions(values)) return {};
    return {{severity::warning, file, 0, "no backend is configured: clients will be refused",
             "Set backend_hostname0 and backend_port0."}};
}

}  // namespace pgtorii::config
