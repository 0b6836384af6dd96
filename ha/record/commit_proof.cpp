#include "ha/record/commit_proof.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <vector>

namespace pgtorii::ha {
namespace {

bool has_position(const cluster_record& record, const server_evidence* server)
{
    return server && server->is_standby() && !is_foreign(record, server->facts) &&
           is_position_known(*server);
}

/// Returns true if a synchronous standby is known to have received no WAL past `position`. Compares
/// only the LSN, because PostgreSQL accepts it as a confirmation on any timeline.
bool ends_before(const cluster_record& record, const server_evidence* member,
                 std::uint64_t position)
{
    if (member && member->is_writable())
        return member->facts.fork_lsn != 0 && member->facts.fork_lsn <= position;
    return has_position(record, member) && member->facts.received_lsn <= position;
}

bool has_stopped_receiving(const cluster_record& record, const cluster_evidence& observed,
                           const server_evidence& member)
{
    const auto& facts = member.facts;
    if (member.is_writable()) return true;
    if (record.sync.is_owned && facts.seal.empty()) return false;
    if (!facts.is_receiving && facts.receiver_pid == 0) return true;
    const auto* const sender = sender_of(record, observed, member);
    return sender && sender->id() != record.primary;
}

std::string why_standbys_are_unknown(const cluster_record& record, const cluster_evidence& observed)
{
    if (record.sync.is_owned) return {};
    const auto listed = parse_standby_names(record.sync.setting);
    if (listed.matches("*"))
        return "With \"*\" in synchronous_standby_names, an unknown standby may have confirmed a "
               "commit.";
    for (const auto& each : observed.servers) {
        if (record.node(each.id()).sync == sync_role::member &&
            standby_name_of(record, each).empty())
            return fmt::format("The name of node {} as a standby is not known.", each.id());
    }
    return {};
}

}  // namespace

commit_proof prove_commits(const cluster_record& record, const cluster_evidence& observed, int node,
                           std::uint64_t position)
{
    const auto& sync = record.sync;
    const auto lacks = [](const std::string& why) {
        return commit_proof{.evident_risk = why, .risk = why};
    };
    if (sync.is_owned && sync.count == 0)
        return {.risk = "synchronous_mode had no synchronous standby, so acknowledged commits may "
                        "exist only on the old primary."};
    if (position < sync.confirmed_lsn)
        return lacks(
            fmt::format("Node {} lacks WAL that synchronous standbys have confirmed.", node));
    if (sync.count == 0) return {};

    std::vector<std::string> missing;
    std::vector<std::string> receiving;
    bool is_any_replaying = false;
    // Skip a non-backend standby name that turns out to be the failed primary's own: its
    // backend_application_name may have been set only after the failure.
    const auto* const old = observed.find(record.primary);
    const auto own_name = old ? normalized_name(old->config.application_name) : "";
    const bool is_used_twice =
        old && std::ranges::any_of(old->facts.receivers, [&](const auto& row) {
            return normalized_name(row.application_name) == own_name;
        });
    for (const auto& each : sync.externals) {
        if (own_name.empty() || each.name != own_name || is_used_twice)
            missing.push_back(fmt::format("\"{}\" (not a backend)", each.name));
    }
    for (int id = 0; id < std::ssize(record.nodes); ++id) {
        if (record.node(id).sync == sync_role::none || id == node || id == record.primary) continue;
        const auto* const member = observed.find(id);
        if (ends_before(record, member, position)) {
            if (!has_stopped_receiving(record, observed, *member))
                receiving.push_back(fmt::format("node {}", id));
        } else if (has_position(record, member) && is_current_standby(record, *member)) {
            return lacks(fmt::format("Node {} lacks WAL that the synchronous standby node {} has.",
                                     node, id));
        } else {
            missing.push_back(fmt::format("node {}", id));
            is_any_replaying = is_any_replaying || (member && is_current_standby(record, *member));
        }
    }
    commit_proof proof{.unknown_standbys = why_standbys_are_unknown(record, observed)};
    if (std::ssize(missing) >= sync.count)
        proof.risk = fmt::format("Acknowledged commits may exist only on synchronous standbys that "
                                 "cannot be checked: {}.",
                                 fmt::join(missing, ", "));
    else if (std::ssize(missing) + std::ssize(receiving) >= sync.count)
        proof.unsealed = fmt::format(
            "The old primary may still get confirmations from standbys that are not sealed: {}.",
            fmt::join(receiving, ", "));
    if (is_any_replaying) proof.evident_risk = proof.risk;
    return proof;
}

}  // namespace pgtorii::ha
