#include "admin/check/check_failover.hpp"

#include <algorithm>

namespace pgtorii::admin::check {

using config::severity;

std::vector<config::diagnostic> check_failover(const configuration& conf,
                                               const cluster_facts& facts)
{
    std::vector<config::diagnostic> found;
    for (const auto& failure : facts.patroni_failures)
        found.push_back(finding(severity::error, conf.file, "could not query Patroni: " + failure,
                                "Correct patroni_urls."));
    const auto& rules = conf.cluster.failover;
    const auto evidence = evidence_of(conf, facts);
    const auto primary = std::ranges::find_if(evidence.servers, &ha::server_evidence::is_writable);
    if (!rules.promotes() || primary == evidence.servers.end()) return found;
    if (const auto none = problems::find_zero_priorities(evidence))
        found.push_back(as_finding(conf, *none, conf.file));
    return found;
}

}  // namespace pgtorii::admin::check
