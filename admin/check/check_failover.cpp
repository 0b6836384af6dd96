#include "admin/check/check_failover.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::check {
namespace {

using config::severity;

void check_restart(const ha::cluster_evidence& evidence, std::vector<config::diagnostic>& found)
{
    for (const auto& each : evidence.servers) {
        if (each.answers && !each.facts.may_alter_system)
            found.push_back(
                finding(severity::error, place_of(each.config),
                        "a switchover with restart_command cannot run ALTER SYSTEM on this node",
                        "Make sr_check_user a superuser, and enable allow_alter_system."));
    }
}

}  // namespace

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
    if (!rules.restart_command.empty()) check_restart(evidence, found);
    for (const auto& each : facts.servers) {
        if (rules.moves_standbys() && each.rights && each.rights->is_alter_system_off) {
            found.push_back(
                finding(severity::error, place_of(conf.node(each.node)),
                        "auto_promote cannot make this node follow a new primary: "
                        "allow_alter_system is off",
                        "Enable allow_alter_system on this node, or set follow_primary_command."));
        }
    }
    return found;
}

}  // namespace pgtorii::admin::check
