#include "core/links/connection_budget.hpp"

#include "core/base/counted.hpp"
#include "core/links/link_pool.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>

namespace pgtorii::core {

namespace {

constexpr int look_up_count = link_pool::extra_turn_count_max;

/// What node_connection_limit_list says of this node; it counts the links of look-ups, too.
std::optional<std::int64_t> listed_limit_of(const config::settings& settings, int node)
{
    for (const auto& [id, count] : config::connection_limits(settings.node_connection_limit_list)) {
        if (std::stoi(id) == node) return static_cast<std::int64_t>(count);
    }
    return std::nullopt;
}

/// The limits are set before any server is discovered.
int expected_node_count(const config::settings& settings)
{
    constexpr int discovered_count = 3;
    const bool discovers = settings.backend_discovery != config::discovery_source::off;
    return static_cast<int>(settings.backends.size()) + (discovers ? discovered_count : 0);
}

}  // namespace

int own_connection_count(const config::settings& settings)
{
    constexpr int check_count = 2;  // the health check and the replication check
    // Moves of sessions and the query cache need WAL positions, too.
    const bool samples_positions =
        settings.causal_reads != config::causality::off || expected_node_count(settings) > 1;
    const std::array features{samples_positions, settings.role_check_period.count() > 0,
                              !settings.auth_query.empty()};
    static_assert(look_up_count + check_count + features.size() == own_connection_count_max);
    return look_up_count + check_count + static_cast<int>(std::ranges::count(features, true));
}

client_limits client_limits_of(const config::settings& settings, std::size_t descriptor_count_max)
{
    constexpr std::size_t own_count = 150;  // files, listeners, commands, PCP
    constexpr std::size_t few = 50;         // who log in to a small house, and cancel requests
    // When all client slots are in use: cancel requests, the console, and clients to be rejected.
    constexpr std::size_t arrival_count = 256;
    const auto slot_count =
        std::int64_t{settings.num_init_children} * std::max(settings.max_pool, 1);
    std::int64_t to_servers = 0;
    std::int64_t cancel_count = 0;  // all active sessions may cancel a statement at once
    for (int node = 0; node < expected_node_count(settings); ++node) {
        const auto count =
            std::min(slot_count, listed_limit_of(settings, node).value_or(slot_count));
        to_servers += count + own_connection_count(settings);
        cancel_count = std::max(cancel_count, count);
    }
    const auto needed = own_count + static_cast<std::size_t>(to_servers);
    const auto reserved = needed + arrival_count + static_cast<std::size_t>(cancel_count);
    const auto left = descriptor_count_max - std::min(needed, descriptor_count_max / 2);
    // Pools that the open files cannot hold still leave three eighths of them to clients.
    const auto most = std::max({std::size_t{1}, left - left / 4,
                                descriptor_count_max - std::min(reserved, descriptor_count_max)});
    const auto wanted = static_cast<std::size_t>(settings.max_client_connections);
    const auto logins = static_cast<std::size_t>(settings.login_count_max);
    client_limits made;
    made.client_count = wanted == 0 ? most : std::min(wanted, most);
    if (settings.reserved_connections > 0) {
        const auto left_over = static_cast<std::size_t>(
            std::max(0, settings.num_init_children - settings.reserved_connections));
        made.is_reserved = left_over < made.client_count;
        made.client_count = std::min(left_over, made.client_count);
    }
    made.login_count = made.client_count / 2 + few;
    if (logins > 0) made.login_count = std::min(made.login_count, logins);
    made.connection_count = std::max<std::size_t>(2, left);
    return made;
}

std::optional<budget_shortage> find_budget_shortage(const config::settings& settings,
                                                    const ha::node_view& node, int instance_count)
{
    if (node.connection_count_max <= 0) return std::nullopt;
    const auto pool_count = std::max(settings.max_pool, 1);
    const auto link_count = std::int64_t{settings.num_init_children} * pool_count;
    const auto listed = listed_limit_of(settings, node.id);
    const bool is_listed = listed && *listed < link_count;
    const auto own_count = own_connection_count(settings) - (is_listed ? look_up_count : 0);
    // The clients follow the virtual IP, and its previous holder leaves no connections behind.
    const bool has_one_pool =
        !settings.delegate_ip.empty() && settings.wd_terminate_lost_connections;
    const auto wanted = (is_listed ? *listed : link_count) * (has_one_pool ? 1 : instance_count) +
                        own_count * instance_count;
    if (wanted <= node.connection_count_max) return std::nullopt;
    budget_shortage found;
    const auto who =
        instance_count > 1 ? fmt::format("{} watchdog nodes together", instance_count) : "pgtorii";
    found.message = fmt::format("node {} accepts {}, but {} may open up to {}", node.id,
                                counted(node.connection_count_max, "connection"), who, wanted);
    const auto of_clients =
        is_listed ? fmt::format("node_connection_limit_list allows {} for clients", *listed)
                  : fmt::format("num_init_children * max_pool = {} * {} = {} for clients",
                                settings.num_init_children, pool_count, link_count);
    found.detail = fmt::format("{}, and {} for pgtorii itself; the server's max_connections minus "
                               "its reserved connections is {}.",
                               of_clients, own_count, node.connection_count_max);
    if (settings.max_client_connections > 0) {
        found.detail += fmt::format(" At most {} may connect (max_client_connections).",
                                    counted(settings.max_client_connections, "client"));
    }
    found.hint =
        is_listed
            ? "Raise max_connections on the server, or lower the limit in "
              "node_connection_limit_list. Clients over the limit are queued."
            : "Raise max_connections on the server, lower num_init_children or max_pool, or give "
              "this node a limit in node_connection_limit_list. Clients over the limit are queued.";
    return found;
}

}  // namespace pgtorii::core
