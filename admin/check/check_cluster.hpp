#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// What is wrong with servers that answer: too few connections, and in streaming replication their
/// roles, what connects them, and what sr_check_user may not do.
std::vector<config::diagnostic> check_cluster(const configuration& of, const cluster_facts& facts);

/// Reports a memcached that the query cache can't reach.
std::vector<config::diagnostic> check_cache(const configuration& of, const cluster_facts& facts);

/// Reports databases whose connections can't be pooled.
std::vector<config::diagnostic> check_pooling(const configuration& of, const cluster_facts& facts);

/// What an online recovery would fail for.
std::vector<config::diagnostic> check_recovery(const configuration& of, const cluster_facts& facts);

}  // namespace pgtorii::admin::check
