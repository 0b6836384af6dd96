#pragma once

#include "ha/view/cluster_config.hpp"

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The servers that a command of a failover is told of. Null: there is none.
struct command_servers {
    const node_config* subject = nullptr;    ///< %d %h %p %D: that is lost, attached, or to follow.
    const node_config* successor = nullptr;  ///< %m %H %r %R: the new primary, or main node.
    const node_config* old_primary = nullptr;  ///< %P %N %S
    int old_main = -1;                         ///< %M
};

/// failover_command, failback_command or follow_primary_command with its placeholders filled in.
/// Numbers come without a space before them, other than from Pgpool-II 4.4 on.
std::string fill_in(std::string_view command, const command_servers& servers);

}  // namespace pgtorii::ha
