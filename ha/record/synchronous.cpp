#include "ha/record/synchronous.hpp"

#include "ha/record/replication.hpp"
#include "ha/record/standby_names.hpp"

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

unexplained_receivers explain_receivers(const cluster_record& record,
                                        const cluster_evidence& observed,
                                        const server_evidence& primary)
{
    unexplained_receivers found{.names = receiver_names(primary.facts)};
    name_list cascaded;
    for (const auto& each : observed.servers) {
        if (each.answers && each.id() != primary.id())
            std::ranges::move(receiver_names(each.facts), std::back_inserter(cascaded));
    }
    for (const auto& each : observed.servers) {
        if (!each.config.is_configured || each.id() == primary.id() || each.is_writable()) continue;
        const auto name = standby_name_of(record, each);
        const auto* const sender = sender_of(record, observed, each);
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
name_list unowned_names(const cluster_record& record, const cluster_evidence& observed,
                        const standby_names& listed)
{
    auto unowned = listed.names;
    std::erase(unowned, "*");
    for (const auto& each : observed.servers) {
        std::erase(unowned, standby_name_of(record, each));
        std::erase(unowned, normalized_name(each.config.application_name));
    }
    return unowned;
}

/// Returns the standbys that are connected or listed by name, but are not configured backends.
name_list external_names(const cluster_record& record, const cluster_evidence& observed,
                         const server_evidence& primary, const standby_names& listed)
{
    auto [names, nameless_count] = explain_receivers(record, observed, primary);
    const auto surplus = std::max<std::ptrdiff_t>(0, std::ssize(names) - nameless_count);
    std::erase_if(names, [&](const auto& name) { return !listed.matches(name); });
    names.resize(std::min(names.size(), static_cast<std::size_t>(surplus)));

    // Count listed standbys even if they are not connected: one may connect and confirm a commit
    // between two probes.
    const auto unowned = unowned_names(record, observed, listed);
    std::size_t unknown_count = 0;
    for (const auto& each : observed.servers) {
        if (each.config.is_configured && each.id() != primary.id() &&
            standby_name_of(record, each).empty())
            ++unknown_count;
    }
    for (const auto& name : unowned) {
        if (names.size() + unknown_count < unowned.size() && std::ranges::count(names, name) == 0)
            names.push_back(name);
    }
    return names;
}

/// Returns the k-th highest LSN among the responding synchronous standbys, where k is sync.count.
std::uint64_t quorum_position(const cluster_record& record, const cluster_evidence& observed,
                              std::uint64_t server_facts::* position)
{
    std::vector<std::uint64_t> positions;
    for (const auto& each : observed.servers) {
        if (is_current_standby(record, each) && record.node(each.id()).sync == sync_role::member)
            positions.push_back(each.facts.*position);
    }
    const auto count = static_cast<std::size_t>(record.sync.count);
    if (count == 0 || positions.size() < count) return 0;
    std::ranges::sort(positions, std::greater<>{});
    return positions[count - 1];
}

void track_synchronous_backends(cluster_record& record, const cluster_evidence& observed,
                                const server_evidence& primary, const standby_names& listed)
{
    for (const auto& each : observed.servers) {
        const auto name = standby_name_of(record, each);
        const bool matches =
            listed.count > 0 && each.config.is_configured && each.id() != primary.id() &&
            (name.empty() || listed.matches(name) || listed.matches(each.config.application_name));
        auto& role = record.edit(each.id()).sync;
        if (role == sync_role::member && !matches) raise_minimum_lsn(record, primary.facts.lsn);
        role = matches ? sync_role::member : sync_role::none;
    }
}

void track_externals(cluster_record& record, const cluster_evidence& observed,
                     const server_evidence& primary, const standby_names& listed)
{
    auto present = external_names(record, observed, primary, listed);
    auto& externals = record.sync.externals;
    for (auto& each : externals) {
        if (erase_one(present, each.name))
            each.disconnect_lsn = 0;
        else if (each.disconnect_lsn == 0)
            each.disconnect_lsn = primary.facts.lsn;
    }
    const auto passed = quorum_position(record, observed, &server_facts::received_lsn);
    std::erase_if(externals, [&](const auto& each) {
        return each.disconnect_lsn != 0 && passed >= each.disconnect_lsn;
    });
    for (auto& name : present) {
        if (externals.size() < external_count_max) externals.push_back({.name = std::move(name)});
    }
}

}  // namespace

void track_synchronous_set(cluster_record& record, const cluster_evidence& observed,
                           const server_evidence& primary)
{
    auto& sync = record.sync;
    const auto setting = primary.facts.synchronous_names.value_or(sync.setting);
    const auto listed = parse_standby_names(setting);
    if (setting != sync.setting || listed.count != sync.count) {
        // Earlier commits may be only on standbys that the new synchronous_standby_names does not
        // list, so a failover candidate must have reached the current LSN.
        if (sync.count > 0) raise_minimum_lsn(record, primary.facts.lsn);
        sync = {.setting = setting,
                .count = listed.count,
                .confirmed_lsn = sync.confirmed_lsn,
                .since_lsn = primary.facts.lsn};
    }
    if (record.nodes.size() > observed.servers.size()) {  // backends were removed
        record.nodes.resize(observed.servers.size());
        if (sync.count > 0) raise_minimum_lsn(record, primary.facts.lsn);
    }
    sync.is_optional = primary.facts.commits_locally;
    track_synchronous_backends(record, observed, primary, listed);
    track_externals(record, observed, primary, listed);
}

void raise_minimum_lsn(cluster_record& record, std::uint64_t lsn)
{
    record.sync.confirmed_lsn = std::max(record.sync.confirmed_lsn, lsn);
}

std::string unused_listed_name(const cluster_record& record, const cluster_evidence& observed,
                               const server_evidence& primary)
{
    auto names = unowned_names(record, observed, parse_standby_names(record.sync.setting));
    for (const auto& each : receiver_names(primary.facts)) std::erase(names, each);
    return names.size() == 1 ? names.front() : std::string{};
}

std::uint64_t confirmed_position(const cluster_record& record, const cluster_evidence& observed,
                                 const server_evidence& primary)
{
    const auto replayed = quorum_position(record, observed, &server_facts::lsn);
    return std::max(record.sync.confirmed_lsn, std::min(replayed, primary.facts.lsn));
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
