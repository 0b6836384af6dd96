#pragma once

#include "ha/view/cluster_view.hpp"

#include <string>

namespace pgtorii::admin {

/// Returns a unique name for a node: its backend_application_name, else its host, else "host:port",
/// else its ID. A name is skipped if it also matches another node.
std::string node_name_of(const ha::cluster_view& view, int node);

}  // namespace pgtorii::admin
