#include "ha/record/synchronous.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>

namespace pgtorii::ha {
namespace {

constexpr std::size_t external_count_max = 32;

using name_list = std::vector<std::string>;

bool erase_one(name_list& names, const std::string& name)
{
    const auto found = std::ranges::find(names, name);
    if (found == names.end()) return false;
    names.erase(found);
    return true;
}

/// The names in pg_stat_replication. A base backup confirms no commit.
name_list receiver_names(const server_facts& sender)
{
    name_list names;
    for (const auto& row : sender.receivers) {
        if (row.application_name != "pg_basebackup" && row.state != "backup")
            names.push_back(normalized_name(row.application_name));
    }
    return names;
}

/// The primary's receivers that no backend accounts for by its name, and the number of backends
/// without a known name that may be among them.
struct unexplained_receivers {
    name_list names;
    std::ptrdiff_t nameless_count = 0;
};

template <class Predicate>
unexplained_receivers explain_receivers(const cluster_record& record, const cluster_evidence& seen,
                                        const server_evidence& primary, Predicate may_be_connected)
{
    unexplained_receivers found{.names = receiver_names(primary.facts)};
    name_list cascaded;
    for (const auto& each : seen.servers) {
        if (each.answers && each.id() != primary.id())
            std::ranges::move(receiver_names(each.facts), std::back_inserter(cascaded));
    }
    for (const auto& each : seen.servers) {
        if (!each.config.is_configured || each.id() == primary.id() || !may_be_connected(each))
            continue;
        const auto name = standby_name_of(record, each);
        const auto* const sender = sender_of(record, seen, each);
        const bool is_direct = sender && sender->id() == primary.id();
        if (name.empty())
            ++found.nameless_count;
        else if (is_direct || !erase_one(cascaded, name))
            erase_one(found.names, name);
    }
    found.nameless_count = std::max<std::ptrdiff_t>(0, found.nameless_count - std::ssize(cascaded));
    return found;
}

/// The listed names that no backend is known to have.
name_list unowned_names(const cluster_record& record, const cluster_evidence& seen,
                        const standby_names& listed)
{
    auto unowned = listed.names;
    std::erase(unowned, "*");
    for (const auto& each : seen.servers) {
        std::erase(unowned, standby_name_of(record, each));
        std::erase(unowned, normalized_name(each.config.application_name));
    }
    return unowned;
}

/// Standbys that are connected or listed by name, and are no backend.
name_list external_names(const cluster_record& record, const cluster_evidence& seen,
                         const server_evidence& primary, const standby_names& listed)
{
    auto [names, nameless_count] =
        explain_receivers(record, seen, primary, [&](const server_evidence& each) {
            return record.node(each.id()).sync != sync_role::left;
        });
    const auto surplus = std::max<std::ptrdiff_t>(0, std::ssize(names) - nameless_count);
    std::erase_if(names, [&](const auto& name) { return !listed.matches(name); });
    names.resize(std::min(names.size(), static_cast<std::size_t>(surplus)));

    // A listed standby may connect and confirm a commit between two probes.
    const auto unowned = unowned_names(record, seen, listed);
    std::size_t unknown_count = 0;
    for (const auto& each : seen.servers) {
        if (each.config.is_configured && standby_name_of(record, each).empty()) ++unknown_count;
    }
    for (const auto& name : unowned) {
        if (names.size() + unknown_count < unowned.size() && std::ranges::count(names, name) == 0)
            names.push_back(name);
    }
    return names;
}

/// The k-th highest position among the members that answer.
std::uint64_t quorum_position(const cluster_record& record, const cluster_evidence& seen,
                              std::uint64_t server_facts::* position)
{
    std::vector<std::uint64_t> positions;
    for (const auto& each : seen.servers) {
        if (is_current_standby(record, each) && record.node(each.id()).sync == sync_role::member)
            positions.push_back(each.facts.*position);
    }
    const auto count = static_cast<std::size_t>(record.sync.count);
    if (count == 0 || positions.size() < count) return 0;
    std::ranges::sort(positions, std::greater<>{});
    return positions[count - 1];
}

void track_members(cluster_record& record, const cluster_evidence& seen,
                   const server_evidence& primary, const standby_names& listed)
{
    const auto others = explain_receivers(record, seen, primary, [](const server_evidence& each) {
        return each.is_standby() && (each.facts.is_receiving || each.progress.streamed_to_end);
    });
    const auto is_matched = [&](const server_evidence& each) {
        const auto name = standby_name_of(record, each);
        return listed.count > 0 && each.config.is_configured && each.id() != primary.id() &&
               (name.empty() || listed.matches(name));
    };
    // A standby that is no member any more must not stand in for one that is gone.
    for (const auto& each : seen.servers) {
        if (!is_matched(each)) record.edit(each.id()).sync = sync_role::none;
    }
    const auto passed = quorum_position(record, seen, &server_facts::received_lsn);
    for (const auto& each : seen.servers) {
        auto& node = record.edit(each.id());
        const auto name = standby_name_of(record, each);
        const bool matches = is_matched(each);
        const bool is_listed = name.empty() ? std::ssize(others.names) > others.nameless_count
                                            : std::ranges::count(others.names, name) > 0;
        const bool is_gone = !is_listed && (each.is_absent || each.is_writable()) &&
                             primary.progress.answered_at > each.progress.standby_at;
        if (!matches || !is_gone) {
            node.sync = matches ? sync_role::member : sync_role::none;
            node.gone_lsn = 0;
        } else if (node.sync != sync_role::left) {
            if (node.gone_lsn == 0) node.gone_lsn = primary.facts.lsn;
            node.sync = passed > 0 && passed >= node.gone_lsn ? sync_role::left : sync_role::member;
        }
    }
}

void track_externals(cluster_record& record, const cluster_evidence& seen,
                     const server_evidence& primary, const standby_names& listed)
{
    auto present = external_names(record, seen, primary, listed);
    auto& externals = record.sync.externals;
    for (auto& each : externals) {
        if (erase_one(present, each.name))
            each.gone_lsn = 0;
        else if (each.gone_lsn == 0)
            each.gone_lsn = primary.facts.lsn;
    }
    const auto passed = quorum_position(record, seen, &server_facts::received_lsn);
    std::erase_if(externals,
                  [&](const auto& each) { return each.gone_lsn != 0 && passed >= each.gone_lsn; });
    for (auto& name : present) {
        if (externals.size() < external_count_max) externals.push_back({.name = std::move(name)});
    }
}

}  // namespace

void track_synchronous_set(cluster_record& record, const cluster_evidence& seen,
                           const server_evidence& primary)
{
    auto& sync = record.sync;
    const auto setting = primary.facts.synchronous_names.value_or(sync.setting);
    const auto listed = parse_standby_names(setting);
    if (setting != sync.setting || listed.count != sync.count) {
        // Earlier commits may be only on standbys that the new value does not list.
        const auto confirmed = sync.count > 0 ? primary.facts.lsn : sync.confirmed_lsn;
        sync = {.setting = setting, .count = listed.count, .confirmed_lsn = confirmed};
    }
    if (record.nodes.size() > seen.servers.size()) {  // backends were removed
        record.nodes.resize(seen.servers.size());
        if (sync.count > 0) sync.confirmed_lsn = primary.facts.lsn;
    }
    sync.is_optional = primary.facts.commits_locally;
    track_members(record, seen, primary, listed);
    track_externals(record, seen, primary, listed);
}

std::string assumed_name_of(const cluster_record& record, const cluster_evidence& seen,
                            const server_evidence& primary)
{
    if (!standby_name_of(record, primary).empty()) return {};
    auto names = unowned_names(record, seen, parse_standby_names(record.sync.setting));
    for (const auto& each : receiver_names(primary.facts)) std::erase(names, each);
    for (const auto& each : record.sync.externals) std::erase(names, each.name);
    return names.empty() ? std::string{} : names.front();
}

std::uint64_t confirmed_position(const cluster_record& record, const cluster_evidence& seen,
                                 const server_evidence& primary)
{
    const auto replayed = quorum_position(record, seen, &server_facts::lsn);
    return std::max(record.sync.confirmed_lsn, std::min(replayed, primary.facts.lsn));
}

std::string synchronous_risk(const cluster_record& record, const cluster_evidence& seen, int node,
                             std::uint64_t position)
{
    if (position < record.sync.confirmed_lsn)
        return fmt::format("Node {} lacks WAL that synchronous standbys have confirmed.", node);
    if (record.sync.count == 0) return {};
    name_list missing;
    for (const auto& each : record.sync.externals)
        missing.push_back(fmt::format("\"{}\" (not a backend)", each.name));
    for (int id = 0; id < std::ssize(record.nodes); ++id) {
        const auto role = record.node(id).sync;
        const auto* const each = seen.find(id);
        if (role == sync_role::none || id == node || id == record.primary) continue;
        // While pgtorii was not running, a standby that had left may have been back.
        const bool is_still_gone =
            seen.had_primary && (!each || each->is_absent || each->is_writable());
        if (role == sync_role::left && is_still_gone) continue;
        const bool has_position = each && !is_foreign(record, each->facts) && each->is_standby() &&
                                  is_position_known(*each);
        const bool is_on_old_timeline = has_position && !each->facts.is_timeline_minimum &&
                                        each->facts.timeline < record.timeline;
        // A standby that was promoted has confirmed nothing past its fork.
        const bool forked_earlier = each && each->is_writable() && each->facts.fork_lsn != 0 &&
                                    each->facts.fork_lsn <= position;
        if (is_on_old_timeline || forked_earlier) continue;
        if (has_position && each->facts.received_lsn <= position) continue;
        if (has_position && is_current_standby(record, *each))
            return fmt::format("Node {} lacks WAL that the synchronous standby node {} has.", node,
                               id);
        const bool was_unwatched = role == sync_role::left && !seen.had_primary;
        missing.push_back(fmt::format(
            "node {}{}", id, was_unwatched ? " (it may have run while pgtorii did not)" : ""));
    }
    if (std::ssize(missing) < record.sync.count) return {};
    return fmt::format(
        "Acknowledged commits may exist only on synchronous standbys that cannot be checked: {}.",
        fmt::join(missing, ", "));
}

std::string synchronous_assumptions(const cluster_record& record, const cluster_evidence& seen)
{
    std::string text;
    for (const auto& each : seen.servers) {
        if (record.node(each.id()).sync == sync_role::left && each.is_absent)
            text += fmt::format(" This assumes that node {} did not run between two probes.",
                                each.id());
    }
    const auto* const primary = seen.find(record.primary);
    if (const auto name = primary ? assumed_name_of(record, seen, *primary) : ""; !name.empty())
        text += fmt::format(" This assumes that \"{}\" is the old primary's name.", name);
    return text;
}

bool lacks_synchronous_standbys(const server_facts& primary)
{
    if (primary.commits_locally) return false;
    const auto listed = parse_standby_names(primary.synchronous_names.value_or(""));
    return listed.count > std::ranges::count_if(primary.receivers, [&](const replication_row& row) {
               return listed.matches(row.application_name) &&
                      (row.state.empty() || row.state == "streaming");
           });
}

}  // namespace pgtorii::ha
