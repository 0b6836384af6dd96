// The console's SHOW DATABASES, POOLS, USERS and LISTS.

#include "admin/show/console_tables.hpp"

#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <utility>

namespace pgtorii::admin {

namespace {

using name_and_user = std::pair<std::string, std::string>;

std::string_view name_of_mode(config::pool_mode mode)
{
    switch (mode) {
    case config::pool_mode::session: return "session";
    case config::pool_mode::transaction: return "transaction";
    case config::pool_mode::statement: return "statement";
    }
    return "";
}

/// Returns the name in an item of the form "name" or "name:value".
std::string_view listed_name(std::string_view item)
{
    return config::trimmed(item.substr(0, item.find(':')));
}

std::optional<std::string_view> own_mode_of(const config::settings& settings, std::string_view user)
{
    std::optional<std::string_view> mode;
    for (const std::string_view item : settings.user_pool_mode_list) {
        if (listed_name(item) == user) mode = config::trimmed(item.substr(item.find(':') + 1));
    }
    return mode;
}

/// The console's own name never has a definition, not even the fallback.
config::database_definition_ptr definition_shown_for(const config::settings& settings,
                                                     const std::string& name)
{
    return name == settings.console_database ? nullptr : config::definition_of(settings, name);
}

std::string_view database_mode_of(const config::settings& settings, const std::string& name,
                                  const config::database_definition_ptr& definition)
{
    return name_of_mode(definition && definition->pool_mode
                            ? *definition->pool_mode
                            : config::pool_mode_of(settings, "", name));
}

console_cell host_order_of(const config::database_definition_ptr& definition)
{
    if (!definition || definition->hosts.size() < 2) return std::nullopt;
    return definition->is_round_robin ? "round-robin" : "disable";
}

bool is_connected_client(const core::session_facts& each)
{
    return each.activity != core::session_activity::logging_in &&
           each.activity != core::session_activity::leaving;
}

/// The clients and server connections of one pool.
struct pool_use {
    std::size_t active = 0;
    std::size_t waiting = 0;
    std::size_t servers = 0;
    std::size_t idle_servers = 0;
    std::chrono::microseconds wait{};
};

std::map<name_and_user, pool_use> use_of_pools(const console_source& source)
{
    std::map<name_and_user, pool_use> pools;
    for (const auto& [each] : source.settings().database_definitions) {
        if (each && !each->is_fallback() && !each->user.empty())
            pools.try_emplace({each->name, each->user});
    }
    for (const auto& each : source.census.sessions) {
        const bool is_waiting = each.turn_wait.count() > 0;
        if (each.activity == core::session_activity::logging_in &&
            !(is_waiting && source.is_extended()))
            continue;
        auto& pool = pools[{each.pool_name(), each.user}];
        if (is_waiting)
            ++pool.waiting;
        else if (is_connected_client(each) || !source.is_extended())
            ++pool.active;
        pool.servers += each.links.size();
        pool.wait = std::max(pool.wait, each.turn_wait);
    }
    for (const auto& each : source.census.parked) ++pools[{each.database, each.user}].idle_servers;
    return pools;
}

/// The columns of SHOW DATABASES that depend on the kind of name.
struct database_target {
    std::string host;
    int port = 0;
    std::string database;
    std::optional<std::string> user;
    int pool_size = 0;
    int min_pool_size = 0;
    int reserve_pool_size = 0;
    std::chrono::seconds server_lifetime{};
    std::size_t connection_count_max = 0;
};

database_target managed_target_of(const console_source& source, const std::string& name)
{
    const auto& settings = source.settings();
    const auto& view = *source.proxy.cluster()->view();
    const auto main = static_cast<std::size_t>(std::max(view.primary, 0));
    const auto database = config::server_database_of(settings, name);
    return {.host = view.nodes.empty() ? "" : view.nodes[main].hostname,
            .port = view.nodes.empty() ? 0 : view.nodes[main].port,
            .database = database,
            .user = config::server_user_of(settings, name),
            .pool_size = settings.num_init_children,
            .min_pool_size = settings.min_pool_size,
            .server_lifetime = settings.server_lifetime,
            .connection_count_max =
                config::connection_limits(settings.database_connection_limit_list)[database]};
}

database_target defined_target_of(const config::settings& settings, const std::string& name,
                                  const config::database_definition& own)
{
    const auto hosts = own.hosts | std::views::transform(&config::server_host::name);
    return {.host = fmt::format("{}", fmt::join(hosts, ",")),
            .port = own.hosts.front().port,
            .database = own.dbname.empty() ? name : own.dbname,
            .user = own.user.empty() ? std::nullopt : std::optional{own.user},
            .pool_size = own.pool_size.value_or(settings.default_pool_size),
            .min_pool_size = own.min_pool_size.value_or(settings.min_pool_size),
            .reserve_pool_size = own.reserve_pool_size.value_or(settings.reserve_pool_size),
            .server_lifetime = own.server_lifetime.value_or(settings.server_lifetime),
            .connection_count_max = static_cast<std::size_t>(
                own.max_db_connections.value_or(settings.max_db_connections))};
}

/// The server connections and clients of one user.
struct user_use {
    std::size_t servers = 0;
    std::size_t clients = 0;
};

std::map<std::string, user_use> use_of_users(const console_source& source)
{
    std::map<std::string, user_use> users;
    for (const auto& [each] : source.settings().user_definitions) {
        if (each) users.try_emplace(each->name);
    }
    for (const auto& each : source.census.sessions) {
        if (each.activity != core::session_activity::logging_in)
            users[each.user].servers += each.links.size();
    }
    if (!source.is_extended()) return users;
    for (const auto& each : source.census.sessions) {
        if (is_connected_client(each)) ++users[each.login_user].clients;
    }
    for (const auto& each : source.census.parked) ++users[each.user].servers;
    const auto login = source.proxy.cluster()->details().login;
    for (const auto& [name, credential] : login->credentials) users.try_emplace(name);
    for (const auto& [name, limit] :
         config::connection_limits(source.settings().user_client_limit_list)) {
        if (name != "*") users.try_emplace(name);
    }
    return users;
}

/// A user may have one limit for the defined names, and another for the managed cluster.
std::size_t connection_limit_of_user(const config::settings& settings, const std::string& name,
                                     const config::user_definition_ptr& own)
{
    if (own && own->max_user_connections)
        return static_cast<std::size_t>(*own->max_user_connections);
    const auto listed = config::connection_limits(settings.user_connection_limit_list)[name];
    return listed > 0 ? listed : static_cast<std::size_t>(settings.max_user_connections);
}

}  // namespace

std::set<std::string> known_database_names(const core::operations& proxy)
{
    const auto& settings = *proxy.settings();
    std::set<std::string> names;
    for (const auto& [each] : settings.database_definitions) {
        if (each) names.insert(each->name);
    }
    // Otherwise, a name that has no definition leads nowhere.
    if (!config::has_only_definitions(settings) ||
        names.contains(std::string{config::database_definition::fallback_name})) {
        for (const auto& each : proxy.cluster()->figures().databases()) names.insert(each.name);
        for (const auto* const list : {&settings.allowed_database_list,
                                       &settings.database_alias_list, &settings.server_user_list}) {
            for (const auto& item : *list) names.emplace(listed_name(item));
        }
    }
    names.insert_range(proxy.databases()->paused_names());
    names.insert_range(proxy.databases()->disabled_names());
    names.insert(settings.console_database);
    names.erase("");
    names.erase("*");
    return names;
}

console_result show_databases(const console_source& source)
{
    const auto& settings = source.settings();
    const auto& databases = *source.proxy.databases();
    std::map<std::pair<bool, std::string>, std::size_t> servers;  // by is_defined and pool name
    std::map<std::string, std::size_t> clients;
    for (const auto& each : source.census.sessions) {
        servers[{each.is_defined, each.pool_name()}] += each.links.size();
        if (is_connected_client(each)) ++clients[each.login_database];
    }
    for (const auto& each : source.census.parked) ++servers[{each.is_defined, each.database}];
    console_result result{
        .columns = {"name", "host", "+port", "database", "force_user", "+pool_size",
                    "+min_pool_size", source.is_extended() ? "+reserve_pool_size" : "+reserve_pool",
                    "*+server_lifetime", "pool_mode", "*load_balance_hosts", "+max_connections",
                    "+current_connections", "*+max_client_connections",
                    "*+current_client_connections", "+paused", "+disabled"}};
    for (const auto& name : known_database_names(source.proxy)) {
        const auto definition = definition_shown_for(settings, name);
        const auto target = definition ? defined_target_of(settings, name, *definition)
                                       : managed_target_of(source, name);
        result.rows.push_back(
            {name, target.host, target.port, target.database, target.user, target.pool_size,
             target.min_pool_size, target.reserve_pool_size, target.server_lifetime.count(),
             database_mode_of(settings, name, definition), host_order_of(definition),
             target.connection_count_max,
             servers[{definition != nullptr, definition ? name : target.database}],
             config::client_limit_of(settings.database_client_limit_list, name).value_or(0),
             clients[name], databases.is_paused({}) || databases.is_paused(name),
             databases.disabled_names().contains(name)});
    }
    return result;
}

console_result show_pools(const console_source& source)
{
    const auto& settings = source.settings();
    console_result result{.columns = {"database", "user", "+cl_active", "+cl_waiting",
                                      "+cl_active_cancel_req", "+cl_waiting_cancel_req",
                                      "+sv_active", "+sv_active_cancel", "+sv_being_canceled",
                                      "+sv_idle", "+sv_used", "+sv_tested", "+sv_login", "+maxwait",
                                      "+maxwait_us", "pool_mode", "*load_balance_hosts"}};
    for (const auto& [key, each] : use_of_pools(source)) {
        const auto& [name, user] = key;
        const auto definition = definition_shown_for(settings, name);
        result.rows.push_back(
            {name, user, each.active, each.waiting, 0, 0, each.servers, 0, 0, each.idle_servers, 0,
             0, 0, each.wait.count() / 1'000'000, each.wait.count() % 1'000'000,
             own_mode_of(settings, user).value_or(database_mode_of(settings, name, definition)),
             host_order_of(definition)});
    }
    return result;
}

console_result show_users(const console_source& source)
{
    const auto& settings = source.settings();
    const auto text_of = [](std::optional<int> size) { return size ? std::to_string(*size) : ""; };
    console_result result{.columns = {"name", "*pool_size", "*reserve_pool_size", "pool_mode",
                                      "*+max_user_connections", "*+current_connections",
                                      "*+max_user_client_connections",
                                      "*+current_client_connections"}};
    for (const auto& [name, use] : use_of_users(source)) {
        const auto own = config::user_definition_of(settings, name);
        result.rows.push_back(
            {name, own ? text_of(own->pool_size) : "", own ? text_of(own->reserve_pool_size) : "",
             own_mode_of(settings, name), connection_limit_of_user(settings, name, own),
             use.servers,
             config::client_limit_of(settings.user_client_limit_list, name).value_or(0),
             use.clients});
    }
    return result;
}

console_result show_lists(const console_source& source)
{
    const auto& sessions = source.census.sessions;
    const auto pools = use_of_pools(source);
    std::size_t used = 0;
    for (const auto& [key, each] : pools) used += each.servers;
    const auto logging_in = static_cast<std::size_t>(std::ranges::count(
        sessions, core::session_activity::logging_in, &core::session_facts::activity));
    console_result result{.columns = {"list", "+items"}};
    const auto add = [&result](const char* name, std::size_t count) {
        result.rows.push_back({name, count});
    };
    add("databases", known_database_names(source.proxy).size());
    add("users", use_of_users(source).size());
    if (source.is_extended()) add("peers", show_peers(source).rows.size());
    add("pools", pools.size());
    if (source.is_extended()) add("peer_pools", 0);
    add("free_clients", 0);
    add("used_clients", sessions.size() - logging_in);
    add("login_clients", logging_in);
    add("free_servers", source.census.parked.size());
    add("used_servers", used);
    add("dns_names", show_dns_hosts(source).rows.size());
    for (const auto* const name : {"dns_zones", "dns_queries", "dns_pending"}) add(name, 0);
    return result;
}

}  // namespace pgtorii::admin
