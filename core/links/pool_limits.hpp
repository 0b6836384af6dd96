#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>

namespace pgtorii::core {

/// The limits of a defined database name and a user. Zero means no limit, and no reserve.
struct defined_pool_limits {
    std::size_t pool = 0;
    std::size_t reserve = 0;
    std::size_t user = 0;
    std::size_t database = 0;
};

/// The limits on the pool slots and connections of each server.
struct slot_limits {
    std::size_t count_max = 1;           ///< num_init_children * max_pool, for each node
    std::size_t count_max_per_pool = 1;  ///< num_init_children
    std::size_t queue_count_max = 0;     ///< The limit on waiting clients. Zero means no limit.
    /// The limits of individual users and databases, by name.
    std::unordered_map<std::string, std::size_t> user_limits{};
    std::unordered_map<std::string, std::size_t> database_limits{};
    /// The limits of individual nodes, by ID.
    std::unordered_map<int, std::size_t> node_limits{};
    /// The limit on slots of unauthenticated clients. Zero means a quarter of the primary's.
    std::size_t unauthenticated_count_max = 0;
    /// Set for defined names, where it replaces the limits of pools, users and databases. All pools
    /// of a user and a name then share one pool limit.
    std::function<defined_pool_limits(const std::string& user, const std::string& name)>
        of_definitions{};
};

/// The limit that keeps a session waiting, and its value.
struct reached_slot_limit {
    enum class kind : std::uint8_t {
        all,       ///< num_init_children * max_pool
        pool,      ///< num_init_children
        user,      ///< user_connection_limit_list
        database,  ///< database_connection_limit_list
        node,      ///< node_connection_limit_list
    };
    kind what = kind::all;
    std::size_t count = 0;
    int standby = -1;  ///< The node on which the limit is reached, or negative for the primary.
    bool is_defined = false;  ///< The limit is one of defined_pool_limits.
};

}  // namespace pgtorii::core
