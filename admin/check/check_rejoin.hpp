#pragma once

#include "admin/check/check_facts.hpp"
#include "config/load/load.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// The password files of `pgtorii rejoin` that `pgtorii init` puts beside pgpool.conf.
inline constexpr const char* rejoin_pgpass_name = "rejoin.pgpass";
inline constexpr const char* rejoin_pcppass_name = "rejoin.pcppass";

/// Tests the passwords in rejoin.pcppass and rejoin.pgpass against pcp.conf and each server.
/// Otherwise a wrong one would go unnoticed until a failover.
std::vector<config::diagnostic> check_rejoin_credentials(const configuration& conf,
                                                         const cluster_facts& facts,
                                                         const std::string& pcp_file,
                                                         const runtime::tls_context_ptr& tls);

}  // namespace pgtorii::admin::check
