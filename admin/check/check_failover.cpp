#include "admin/check/check_failover.hpp"

#include "ha/consensus/agreed_record.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/record/synchronous.hpp"
#include "ha/view/status_file_io.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::check {
namespace {

using config::severity;

ha::cluster_evidence evidence_of(const configuration& of, const cluster_facts& facts)
{
    ha::cluster_evidence seen;
    for (const auto& node : of.cluster.nodes) seen.servers.push_back({.config = node});
    for (const auto& each : facts.servers) {
        auto& server = seen.servers.at(static_cast<std::size_t>(each.node));
        server.facts = each.look.seen.facts;
        server.answers = server.has_facts = each.look.seen.verdict == ha::verdict::answered;
    }
    return seen;
}

void check_candidate(const ha::cluster_evidence& seen, const ha::server_evidence& primary,
                     const ha::server_evidence& standby, std::vector<config::diagnostic>& found)
{
    const auto setting = standby.facts.synchronous_names.value_or("");
    const auto listed = ha::parse_standby_names(setting);
    const auto count = std::ranges::count_if(seen.servers, [&](const ha::server_evidence& each) {
        const auto name = ha::standby_name_of({}, each);
        return each.config.is_configured && &each != &primary && &each != &standby &&
               (name.empty() || listed.matches(name));
    });
    if (count < listed.count) {
        found.push_back(
            finding(severity::warning, place_of(standby.config),
                    fmt::format("after a failover to this node, commits will wait: too few of the "
                                "remaining standbys match its synchronous_standby_names = '{}'",
                                setting),
                    "List the other standbys in synchronous_standby_names on this node, or add a "
                    "standby."));
    }
    if (standby.facts.failover_slot_count < primary.facts.failover_slot_count) {
        found.push_back(
            finding(severity::warning, place_of(standby.config),
                    "a failover to this node will lose logical failover slots of the primary",
                    "Enable sync_replication_slots on this node."));
    }
}

void check_pause(const configuration& of, std::vector<config::diagnostic>& found)
{
    const auto path = ha::work_file(of.values, ha::failover_file::name);
    const auto text = ha::read_work_file(path, ha::agreed_state::total_bytes_max * 2);
    if (ha::record_of(ha::read_consensus_memory(text).state).is_paused)
        found.push_back(finding(severity::warning, path, "automatic failover is paused",
                                "Run pcp_resume_failover when the maintenance is over."));
}

void check_priorities(const configuration& of, const ha::cluster_evidence& seen,
                      std::vector<config::diagnostic>& found)
{
    const auto may_be_promoted = [](const ha::server_evidence& each) {
        return each.is_standby() && each.config.failover_priority > 0;
    };
    if (std::ranges::any_of(seen.servers, &ha::server_evidence::is_standby) &&
        std::ranges::none_of(seen.servers, may_be_promoted))
        found.push_back(finding(severity::warning, of.file,
                                "no standby will be promoted automatically: all have priority 0",
                                "Set backend_failover_priorityN above 0 for a standby."));
}

void check_restart(const ha::cluster_evidence& seen, std::vector<config::diagnostic>& found)
{
    for (const auto& each : seen.servers) {
        if (each.answers && !each.facts.may_alter_system)
            found.push_back(
                finding(severity::error, place_of(each.config),
                        "a switchover with restart_command cannot run ALTER SYSTEM on this node",
                        "Make sr_check_user a superuser, and enable allow_alter_system."));
    }
}

}  // namespace

std::vector<config::diagnostic> check_failover(const configuration& of, const cluster_facts& facts)
{
    std::vector<config::diagnostic> found;
    for (const auto& failure : facts.patroni_failures)
        found.push_back(finding(severity::error, of.file, "could not query Patroni: " + failure,
                                "Correct patroni_urls."));
    const auto& rules = of.cluster.failover;
    const auto seen = evidence_of(of, facts);
    const auto primary = std::ranges::find_if(seen.servers, &ha::server_evidence::is_writable);
    if (rules.is_managed) check_pause(of, found);
    if (!rules.promotes() || primary == seen.servers.end()) return found;
    check_priorities(of, seen, found);
    if (!rules.restart_command.empty()) check_restart(seen, found);
    for (const auto& each : facts.servers) {
        if (rules.moves_standbys() && each.rights && each.rights->is_alter_system_off) {
            found.push_back(
                finding(severity::error, place_of(of.node(each.node)),
                        "auto_promote cannot make this node follow a new primary: "
                        "allow_alter_system is off",
                        "Enable allow_alter_system on this node, or set follow_primary_command."));
        }
    }
    ha::cluster_record record;
    ha::track_synchronous_set(record, seen, *primary);
    if (std::ssize(record.sync.externals) >= std::max(record.sync.count, 1)) {
        found.push_back(finding(severity::warning, place_of(primary->config),
                                fmt::format("no standby will be promoted automatically: the "
                                            "synchronous standby \"{}\" is not a backend",
                                            record.sync.externals.front().name),
                                "Set backend_application_nameN to the name of each node, or "
                                "change synchronous_standby_names."));
    }
    if (const auto name = ha::assumed_name_of(record, seen, *primary); !name.empty()) {
        found.push_back(
            finding(severity::warning, place_of(primary->config),
                    fmt::format("\"{}\" in synchronous_standby_names is assumed to be this node; "
                                "if it is another server, a failover can lose commits",
                                name),
                    fmt::format("Set backend_application_name{} to the name of this node.",
                                primary->id())));
    }
    for (const auto& each : seen.servers) {
        if (each.is_standby() && each.config.failover_priority > 0)
            check_candidate(seen, *primary, each, found);
    }
    return found;
}

}  // namespace pgtorii::admin::check
