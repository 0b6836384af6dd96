#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Checks the reachable servers: their connection limits and, in streaming replication, their
/// roles, their replication and the permissions of sr_check_user.
std::vector<config::diagnostic> check_cluster(const configuration& conf, const cluster_facts& facts,
                                              const ha::cluster_record& record = {});

/// Reports a memcached that the query cache can't reach.
std::vector<config::diagnostic> check_cache(const configuration& conf, const cluster_facts& facts);

/// Reports databases whose connections can't be pooled.
std::vector<config::diagnostic> check_pooling(const configuration& conf,
                                              const cluster_facts& facts);

/// Reports what would make an online recovery fail.
std::vector<config::diagnostic> check_recovery(const configuration& conf,
                                               const cluster_facts& facts);

}  // namespace pgtorii::admin::check
