#pragma once

#include "ha/view/cluster_config.hpp"

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The servers for the placeholders of a failover script. A pointer is null if there is none.
struct command_servers {
    /// %d %h %p %D: the node that failed, was attached, or must follow.
    const node_config* subject = nullptr;
    const node_config* successor = nullptr;    ///< %m %H %r %R: the new primary, or main node.
    const node_config* old_primary = nullptr;  ///< %P %N %S
    int old_main = -1;                         ///< %M
};

/// Expands the placeholders of failover_command, failback_command or follow_primary_command. Unlike
/// in Pgpool-II 4.4 and later, numbers get no leading space.
std::string expand_placeholders(std::string_view command, const command_servers& servers);

}  // namespace pgtorii::ha
