#include "core/links/connection_budget.hpp"

#include "core/base/counted.hpp"
#include "core/links/link_pool.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

namespace pgtorii::core {

namespace {

/// Besides the links of sessions: look-ups in the catalog, the look at the server, and its WAL
/// positions for causal reads.
constexpr std::int64_t look_up_count = link_pool::extra_turn_count_max;
constexpr std::int64_t own_connection_count = look_up_count + 2;

/// What node_connection_limit_list says of this node; it counts the links of look-ups, too.
std::optional<std::int64_t> listed_limit_of(const config::settings& settings, int node)
{
    for (const auto& [id, count] : config::connection_limits(settings.node_connection_limit_list)) {
        if (std::stoi(id) == node) return static_cast<std::int64_t>(count);
    }
    return std::nullopt;
}

}  // namespace

client_limits client_limits_of(const config::settings& settings, std::size_t descriptor_count_max,
                               std::size_t client_count_now)
{
    constexpr std::size_t own_count = 150;  // files, listeners, checks, commands, PCP
    constexpr std::size_t few = 50;         // who log in to a small house, and cancel requests
    const auto pool_count = static_cast<std::size_t>(std::max(settings.max_pool, 1));
    const auto links_of_node = static_cast<std::size_t>(settings.num_init_children) * pool_count +
                               static_cast<std::size_t>(own_connection_count);
    const auto kept =
        std::min(own_count + settings.backends.size() * links_of_node, descriptor_count_max / 2);
    const auto left = descriptor_count_max - kept;
    // In a full house a quarter is for those who come: half of it logs in, half is sent away.
    const auto most = std::max<std::size_t>(1, left - left / 4);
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
    const auto free_count = left - std::min({client_count_now, made.client_count, left});
    made.login_count =
        std::min(made.client_count / 2 + few, std::max<std::size_t>(1, free_count / 2));
    if (logins > 0) made.login_count = std::min(made.login_count, logins);
    made.connection_count =
        std::min(made.client_count + 2 * made.login_count, std::max<std::size_t>(2, left));
    return made;
}

std::optional<budget_shortage> find_budget_shortage(const config::settings& settings,
                                                    const ha::node_view& node)
{
    if (node.connection_count_max <= 0) return std::nullopt;
    const auto pool_count = std::max(settings.max_pool, 1);
    const auto link_count = std::int64_t{settings.num_init_children} * pool_count;
    const auto listed = listed_limit_of(settings, node.id);
    const bool is_listed = listed && *listed < link_count;
    const auto own_count = own_connection_count - (is_listed ? look_up_count : 0);
    const auto wanted = (is_listed ? *listed : link_count) + own_count;
    if (wanted <= node.connection_count_max) return std::nullopt;
    budget_shortage found;
    found.message = fmt::format("node {} accepts {}, but pgtorii may open up to {}", node.id,
                                counted(node.connection_count_max, "connection"), wanted);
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
