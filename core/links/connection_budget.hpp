#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_view.hpp"

#include <cstddef>
#include <optional>
#include <string>

namespace pgtorii::core {

/// How many clients there may be at once.
struct client_limits {
    std::size_t client_count = 0;      ///< Who have asked for a session.
    bool is_reserved = false;          ///< So few, since reserved_connections is set.
    std::size_t login_count = 0;       ///< Logins that wait for their client: see login_pressure.
    std::size_t connection_count = 0;  ///< All of them, with those who are being sent away.
};

/// max_client_connections, what reserved_connections leaves, and login_count_max, as far as
/// `descriptor_count_max` open files allow: links to servers and checks must find some left, or a
/// check would take a server for dead.
client_limits client_limits_of(const config::settings& settings, std::size_t descriptor_count_max);

/// Returns how many connections pgtorii may open to a server besides those of sessions.
int own_connection_count(const config::settings& settings);
/// The same with all features enabled.
inline constexpr int own_connection_count_max = 7;

/// Why the links that we may open to a server are more than it lets in.
struct budget_shortage {
    std::string message;
    std::string detail;
    std::string hint;
};

/// Holds num_init_children * max_pool against what this server says it lets in; nothing when that
/// is enough, or not known. Else clients fail with the server's "too many clients already" in the
/// hour of the most load, and not before. `instance_count`: the instances with these settings.
std::optional<budget_shortage> find_budget_shortage(const config::settings& settings,
                                                    const ha::node_view& node,
                                                    int instance_count = 1);

}  // namespace pgtorii::core
