// The list of the console's SHOW commands, and those that describe the process.

#include "admin/show/console_tables.hpp"

#include "admin/show/resident_memory.hpp"
#include "config/parameters/address_lists.hpp"
#include "config/parameters/parameter.hpp"
#include "config/parameters/show.hpp"
#include "config/pgbouncer/pgbouncer_settings.hpp"
#include "core/options/command_line.hpp"
#include "ha/client/address_source_io.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <unistd.h>

namespace pgtorii::admin {

namespace {

console_result show_version(const console_source& source)
{
    console_result result{.columns = {"version"}};
    result.rows.push_back(
        {fmt::format("PgBouncer {}.0 (pgtorii {})", source.is_extended() ? "1.25" : "1.18",
                     core::pgtorii_version)});
    return result;
}

console_result show_config(const console_source& source)
{
    console_result result{.columns = {"key", "value", "default", "changeable"}};
    if (source.is_extended()) {
        for (const auto& each : config::pgbouncer_settings(source.settings())) {
            result.rows.push_back(
                {each.name, each.value, each.default_text, each.is_changeable ? "yes" : "no"});
        }
        return result;
    }
    config::for_each_parameter([&](const config::section&, const config::parameter& row) {
        if (row.slots != config::slots::none || !row.alias_of.empty()) return;
        result.rows.push_back(
            {row.name, config::shown_value(source.settings(), row, 0, source.asker),
             row.default_text, row.context == config::context::restart ? "no" : "yes"});
    });
    return result;
}

console_result show_state(const console_source& source)
{
    const bool is_paused = source.proxy.databases()->is_paused({});
    console_result result{.columns = {"key", "value"}};
    result.rows.push_back({"active", is_paused ? "no" : "yes"});
    result.rows.push_back({"paused", is_paused ? "yes" : "no"});
    result.rows.push_back({"suspended", "no"});
    return result;
}

/// PgBouncer lists its caches of objects. pgtorii has only the pages of the whole process.
console_result show_mem(const console_source&)
{
    console_result result{.columns = {"name", "+size", "+used", "+free", "+memtotal"}};
    if (const auto pages = resident_page_count()) {
        const auto page_bytes = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
        result.rows.push_back(
            {"resident_pages", page_bytes, *pages, std::nullopt, *pages * page_bytes});
    }
    return result;
}

/// Connections to peers are not pooled.
console_result show_peer_pools(const console_source&)
{
    return {.columns = {"+peer_id", "+cl_active_cancel_req", "+cl_waiting_cancel_req",
                        "+sv_active_cancel", "+sv_login"}};
}

/// No zone is watched.
console_result show_dns_zones(const console_source&)
{
    return {.columns = {"zonename", "+serial", "+count"}};
}

constexpr console_table console_tables[] = {
    {"active_sockets", &show_active_sockets, true},
    {"clients", &show_clients, true},
    {"config", &show_config},
    {"databases", &show_databases, true},
    {"dns_hosts", &show_dns_hosts},
    {"dns_zones", &show_dns_zones},
    {"lists", &show_lists, true},
    {"mem", &show_mem},
    {"peer_pools", &show_peer_pools},
    {"peers", &show_peers},
    {"pools", &show_pools, true},
    {"servers", &show_servers, true},
    {"sockets", &show_sockets, true},
    {"state", &show_state},
    {"stats", &show_stats},
    {"stats_averages", &show_stats_averages},
    {"stats_totals", &show_stats_totals},
    {"totals", &show_totals},
    {"users", &show_users, true},
    {"version", &show_version},
};

}  // namespace

console_result show_peers(const console_source& source)
{
    console_result result{.columns = {"+peer_id", "host", "+port", "+pool_size"}};
    for (const auto& item : source.settings().peer_hosts) {
        if (const auto peer = config::parse_peer_host(item, source.settings().port))
            result.rows.push_back({std::nullopt, peer->name, peer->port, std::nullopt});
    }
    return result;
}

console_result show_dns_hosts(const console_source& source)
{
    auto hosts = source.proxy.databases()->defined_hosts();
    for (const auto& node : source.proxy.cluster()->view()->nodes) {
        if (node.port != 0) hosts.push_back({node.hostname, node.addresses});
    }
    std::map<std::string, std::set<std::string>> names;
    for (const auto& host : hosts) {
        if (host.name.starts_with('/') || ha::literal_address(host.name, 1)) continue;
        auto& addresses = names[host.name];
        for (const auto& each : host.addresses) addresses.insert(ha::numeric_host(each));
    }
    console_result result{.columns = {"hostname", "+ttl", "addrs"}};
    for (const auto& [name, addresses] : names)
        result.rows.push_back({name, std::nullopt, fmt::format("{}", fmt::join(addresses, ","))});
    return result;
}

const console_table* find_console_table(std::string_view name)
{
    const auto* const found = std::ranges::find(console_tables, name, &console_table::name);
    return found == std::end(console_tables) ? nullptr : found;
}

}  // namespace pgtorii::admin
