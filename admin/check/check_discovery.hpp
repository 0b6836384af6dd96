#pragma once

#include "admin/check/check_findings.hpp"
#include "core/runtime/tls_context.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Asks the source of backend_discovery once, and adds its servers to `of.cluster`. Returns the
/// servers, or the failure, as a finding.
std::vector<config::diagnostic> discover_servers(configuration& of,
                                                 const runtime::tls_contexts& tls);

/// Removes the discovered nodes that lead to the server of another node, and reports those that
/// the node with ALWAYS_PRIMARY does not verify.
std::vector<config::diagnostic> verify_discovered(configuration& of, cluster_facts& facts);

}  // namespace pgtorii::admin::check
