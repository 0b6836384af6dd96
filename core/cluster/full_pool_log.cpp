#include "core/cluster/full_pool_log.hpp"

#include "core/base/counted.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace pgtorii::core {

namespace {

using limit_kind = reached_slot_limit::kind;

std::string defined_limit_name(const pool_load& full)
{
    if (full.limit->what == limit_kind::user)
        return fmt::format("max_user_connections for user \"{}\"", full.user);
    if (full.limit->what == limit_kind::database)
        return fmt::format("max_db_connections for database \"{}\"", full.database);
    return fmt::format("pool_size for user \"{}\" in database \"{}\"", full.user, full.database);
}

/// Names the limit that a full pool has reached.
std::string limit_name(const pool_load& full)
{
    if (full.limit->is_defined) return defined_limit_name(full);
    switch (full.limit->what) {
    case limit_kind::pool:
        return fmt::format("num_init_children for a pool of user \"{}\" in database \"{}\"",
                           full.user, full.database);
    case limit_kind::user:
        return fmt::format("user_connection_limit_list for user \"{}\"", full.user);
    case limit_kind::database:
        return fmt::format("database_connection_limit_list for database \"{}\"", full.database);
    case limit_kind::node:
        if (full.limit->standby >= 0)
            return fmt::format("node_connection_limit_list for node {}", full.limit->standby);
        return fmt::format(
            "node_connection_limit_list for the primary, less {} for catalog lookups",
            link_pool::extra_turn_count_max);
    case limit_kind::all: break;
    }
    return "num_init_children * max_pool";
}

bool counts_against(const session_facts& session, const pool_load& full)
{
    if (!session.has_pool_slot || session.is_defined != full.limit->is_defined) return false;
    const int standby = full.limit->standby;
    if (standby >= 0 ? std::ranges::count(session.links, standby, &link_facts::node) == 0
                     : session.has_only_standbys)
        return false;
    switch (full.limit->what) {
    case limit_kind::pool:
        if (!session.is_defined) return session.pool_id == full.id;
        return session.user == full.user && session.pool_name() == full.database;
    case limit_kind::user: return session.user == full.user;
    case limit_kind::database: return session.pool_name() == full.database;
    default: return true;
    }
}

double seconds_in(clock::duration time)
{
    return std::chrono::duration<double>{time}.count();
}

std::string describe_clients(const pool_load& full)
{
    auto failed = counted(full.failed_count, "client") + " got no connection";
    if (full.waiting_count == 0) return failed;
    return fmt::format("{} waiting for up to {:.1f} s{}", counted(full.waiting_count, "client"),
                       seconds_in(full.longest_wait), full.failed_count > 0 ? "; " + failed : "");
}

std::string describe_holder(const session_facts& session)
{
    auto text = fmt::format(
        "session {} (user={} database={} application_name={} host={} port={}) has held a "
        "connection for {:.1f} s, {} for {:.1f} s",
        session.pid, session.user, session.database, session.application_name, session.client_host,
        session.client_port, seconds_in(session.hold_time), name_of(session.activity),
        seconds_in(session.state_time));
    if (!session.pin_reason.empty()) text += ", pinned: " + session.pin_reason;
    return text;
}

}  // namespace

std::optional<pool_load> full_pool_log::take_due(std::span<const pool_load> pools,
                                                 clock::time_point now)
{
    std::erase_if(logged_at_, [now](const auto& each) { return now - each.second >= interval; });
    const pool_load* due = nullptr;
    for (const auto& each : pools) {
        if (!each.limit || (each.longest_wait < wait_min && each.failed_count == 0)) continue;
        if (due && each.longest_wait < due->longest_wait) continue;
        if (!logged_at_.contains(limit_name(each))) due = &each;
    }
    if (!due) return std::nullopt;
    const auto name = limit_name(*due);
    logged_at_.emplace(name, now);
    auto sum = *due;
    for (const auto& each : pools) {
        if (&each == due || !each.limit || limit_name(each) != name) continue;
        if (due->limit->what == limit_kind::pool && !due->limit->is_defined && each.id != due->id)
            continue;
        sum.waiting_count += each.waiting_count;
        sum.failed_count += each.failed_count;
        sum.longest_wait = std::max(sum.longest_wait, each.longest_wait);
    }
    return sum;
}

full_pool_log::entry full_pool_log::describe(const pool_load& full,
                                             std::span<const session_facts> sessions)
{
    std::vector<const session_facts*> holders;
    std::map<session_activity, std::size_t> states;
    for (const auto& each : sessions) {
        if (!counts_against(each, full)) continue;
        holders.push_back(&each);
        ++states[each.activity];
    }
    std::ranges::sort(holders, [](const session_facts* left, const session_facts* right) {
        return precedes_in_pool(*left, *right);
    });
    entry made{.message = "connection pool is full: " + describe_clients(full),
               .detail =
                   fmt::format("The limit of {} ({}) is reached.",
                               counted(full.limit->count, "server connection"), limit_name(full)),
               .hint = "The status page lists all sessions, and can terminate one."};
    if (holders.empty()) return made;
    made.detail += " Holders:";
    for (const auto& [state, count] : states)
        made.detail += fmt::format(" {} {},", count, name_of(state));
    made.detail.back() = ';';
    holders.resize(std::min(holders.size(), listed_count_max));
    for (const auto* const each : holders)
        made.detail += fmt::format(" {};", describe_holder(*each));
    made.detail.back() = '.';
    return made;
}

}  // namespace pgtorii::core
