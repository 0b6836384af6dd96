#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <unordered_map>

namespace pgtorii::core {

/// The limits on the slots and connections of each server.
struct turn_limits {
    std::size_t count_max = 1;          ///< num_init_children * max_pool: links of a node.
    std::size_t count_max_of_pool = 1;  ///< num_init_children
    std::size_t queue_count_max = 0;    ///< Who may wait; zero: everybody.
    /// Those of some users and databases, by name.
    std::unordered_map<std::string, std::size_t> of_users{};
    std::unordered_map<std::string, std::size_t> of_databases{};
    /// Links of single nodes, by id.
    std::unordered_map<int, std::size_t> of_nodes{};
};

/// What keeps a session waiting: the limit that is reached, and what it allows.
struct turn_bound {
    enum class kind : std::uint8_t {
        all,       ///< num_init_children * max_pool
        pool,      ///< num_init_children
        user,      ///< user_connection_limit_list
        database,  ///< database_connection_limit_list
        node,      ///< node_connection_limit_list
    };
    kind what = kind::all;
    std::size_t count = 0;
    int standby = -1;  ///< Where it is reached. Negative: on the primary.
};

}  // namespace pgtorii::core
