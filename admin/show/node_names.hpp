#pragma once

#include "ha/view/cluster_view.hpp"

#include <string>

namespace pgtorii::admin {

/// Returns the first of backend_application_name, host and "host:port" that no other node has as
/// any of these, or else the node's id.
std::string node_name_of(const ha::cluster_view& view, int node);

}  // namespace pgtorii::admin
