#include "admin/check/check_rejoin.hpp"

#include "admin/check/check_findings.hpp"

#include <string>

namespace pgtorii::admin::check {

std::vector<config::diagnostic> check_rejoin(const configuration& of, const cluster_facts& facts)
{
    std::vector<config::diagnostic> found;
    if (!of.cluster.failover.promotes() || facts.servers.size() < 2) return found;
    for (const auto& each : facts.servers) {
        const auto report = [&](const std::string& message, std::string_view hint) {
            found.push_back(finding(config::severity::notice, place_of(of.node(each.node)),
                                    "after a failover, " + message, hint));
        };
        if (each.rewind.logs_hints == false)
            report("pg_rewind cannot repair this node: data checksums and wal_log_hints are off",
                   "Enable wal_log_hints on this node, and restart it.");
        if (each.rewind.writes_full_pages == false)
            report("pg_rewind cannot copy from this node: full_page_writes is off",
                   "Enable full_page_writes on this node.");
        if (each.rewind.keeps_wal == false)
            report("pg_rewind may lack WAL that a checkpoint on this node has removed",
                   "Set wal_keep_size or restore_command on this node.");
    }
    return found;
}

}  // namespace pgtorii::admin::check
