#pragma once

#include "admin/check/check_findings.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Queries the source of backend_discovery once, and adds its servers to `conf.cluster`. Returns a
/// finding that lists the servers or describes the failure.
std::vector<config::diagnostic> discover_servers(configuration& conf,
                                                 const runtime::tls_contexts& tls);

/// Removes the discovered nodes that duplicate another node. Also removes and reports those that
/// cannot be verified as standbys of the node with ALWAYS_PRIMARY.
std::vector<config::diagnostic> verify_discovered(configuration& conf, cluster_facts& facts);

}  // namespace pgtorii::admin::check
