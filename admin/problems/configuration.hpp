#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_config.hpp"

#include <string>

namespace pgtorii::admin::problems {

/// The configuration as it is judged.
struct configuration {
    std::string file;         ///< The path of pgpool.conf.
    std::string passwd_file;  ///< That of pool_passwd.
    config::settings written;
    config::settings values;  ///< With the passwords that pool_passwd has for the checks.
    ha::cluster_config cluster;

    const ha::node_config& node(int id) const
    {
        return cluster.nodes.at(static_cast<std::size_t>(id));
    }
};

}  // namespace pgtorii::admin::problems
