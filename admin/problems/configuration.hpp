#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_config.hpp"

#include <string>

namespace pgtorii::admin::problems {

/// The configuration that the problem rules and `pgtorii check` examine.
struct configuration {
    std::string file;          ///< The path of pgpool.conf.
    std::string passwd_file;   ///< The path of pool_passwd.
    config::settings written;  ///< The settings as written in pgpool.conf.
    config::settings values;   ///< Includes the passwords that the checks take from pool_passwd.
    ha::cluster_config cluster;

    const ha::node_config& node(int id) const
    {
        return cluster.nodes.at(static_cast<std::size_t>(id));
    }
};

}  // namespace pgtorii::admin::problems
