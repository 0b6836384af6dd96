#include "config/parameters/database_names.hpp"

#include "config/text/text.hpp"

#include <algorithm>

namespace pgtorii::config {
namespace {

/// Truncates a name to 63 bytes, as PostgreSQL and pgtorii do with those in a startup message.
std::string_view significant(std::string_view name)
{
    constexpr std::size_t name_bytes_max = 63;
    return trimmed(name).substr(0, name_bytes_max);
}

bool is_listed(const string_list& list, std::string_view name)
{
    return std::ranges::any_of(
        list, [name](std::string_view each) { return each == "*" || significant(each) == name; });
}

/// Returns the value of the last "name:value" pair for this name, or else for "*". Returns nullopt
/// if there is no such pair, or if its value is "*".
std::optional<std::string> mapped_name(const string_list& pairs, std::string_view name)
{
    std::optional<std::string_view> exact;
    std::string_view fallback = "*";
    for (const std::string_view item : pairs) {
        const auto colon = item.find(':');
        const auto left = significant(item.substr(0, colon));
        const auto right = significant(item.substr(colon + 1));
        if (left == name) exact = right;
        if (left == "*") fallback = right;
    }
    const auto found = exact.value_or(fallback);
    return found == "*" ? std::nullopt : std::optional{std::string{found}};
}

/// PgBouncer's default.
constexpr std::string_view default_auth_query =
    "SELECT rolname, CASE WHEN rolvaliduntil < pg_catalog.now() THEN NULL ELSE rolpassword END "
    "FROM pg_catalog.pg_authid WHERE rolname = $1 AND rolcanlogin";

void remove_managed_cluster(settings& values)
{
    values.backend_clustering_mode = clustering_mode::raw;
    values.backend_discovery = discovery_source::off;
    values.load_balance_mode = values.memory_cache_enabled = values.resolve_commits = false;
    values.causal_reads = causality::off;
    values.disable_load_balance_on_write = write_effect::transaction;
    values.relcache_query_target = catalog_node::primary;
    values.role_check_period = {};
    values.auth_query_node = -1;
    for (auto* const text : {&values.sr_check_password, &values.health_check_password,
                             &values.auth_password, &values.server_password_command})
        text->clear();
    for (auto* const list :
         {&values.database_alias_list, &values.server_user_list, &values.node_connection_limit_list,
          &values.database_client_limit_list, &values.server_password_user_list})
        *list = {};
}

std::string lookup_database_of(const settings& values, const database_definition& definition)
{
    const auto& name = definition.auth_dbname;
    const auto other = name.empty() ? nullptr : definition_of(values, name);
    return other && !other->dbname.empty() ? other->dbname : name;
}

}  // namespace

database_definition_ptr definition_of(const settings& values, std::string_view name)
{
    database_definition_ptr fallback;
    for (const auto& [each] : values.database_definitions) {
        if (!each) continue;
        if (each->name == name) return each;
        if (each->is_fallback()) fallback = each;
    }
    return fallback;
}

user_definition_ptr user_definition_of(const settings& values, std::string_view user)
{
    for (const auto& [each] : values.user_definitions) {
        if (each && each->name == user) return each;
    }
    return nullptr;
}

bool has_managed_cluster(const settings& values)
{
    return std::ranges::any_of(values.backends, &backend::configured) ||
           values.backend_discovery != discovery_source::off;
}

bool has_only_definitions(const settings& values)
{
    if (values.is_from_pgbouncer_ini) return true;
    return !has_managed_cluster(values) &&
           std::ranges::any_of(values.database_definitions,
                               [](const auto& each) { return each.definition != nullptr; });
}

settings settings_of(const settings& values, const database_definition_ptr& definition)
{
    auto derived = values;
    remove_managed_cluster(derived);
    derived.definition = definition;
    derived.database_definitions = std::vector<database_slot>{};
    auto& server = (derived.backends = std::vector<backend>(1)).front();
    server.configured = true;
    server.backend_hostname = definition->hosts.front().name;
    server.backend_port = definition->hosts.front().port;
    server.backend_weight = 1;
    server.connect_timeout = values.connect_timeout;
    if (definition->pool_mode) {
        derived.pool_mode = *definition->pool_mode;
        derived.database_pool_mode_list = {};
    }
    derived.min_pool_size = definition->min_pool_size.value_or(values.min_pool_size);
    derived.server_lifetime = definition->server_lifetime.value_or(values.server_lifetime);
    derived.auth_user = definition->auth_user;
    derived.auth_query = definition->auth_query;
    if (!derived.auth_user.empty() && derived.auth_query.empty())
        derived.auth_query = default_auth_query;
    derived.auth_dbname = lookup_database_of(values, *definition);
    return derived;
}

std::vector<server_host> lookup_hosts_of(const settings& values,
                                         const database_definition& definition)
{
    const auto& name = definition.auth_dbname;
    const auto other = name.empty() ? nullptr : definition_of(values, name);
    return (other ? *other : definition).hosts;
}

std::optional<settings> with_user_timeouts(const settings& derived, std::string_view login_user,
                                           std::string_view server_user)
{
    std::optional<settings> changed;
    const auto apply = [&](std::string_view user, auto from, auto to) {
        const auto definition = user_definition_of(derived, user);
        if (!definition || !((*definition).*from)) return;
        if (!changed) changed = derived;
        (*changed).*to = *((*definition).*from);
    };
    apply(login_user, &user_definition::client_idle_timeout, &settings::client_idle_limit);
    apply(server_user, &user_definition::query_timeout, &settings::query_timeout);
    apply(server_user, &user_definition::transaction_timeout, &settings::transaction_timeout);
    apply(server_user, &user_definition::idle_transaction_timeout,
          &settings::idle_in_transaction_timeout);
    return changed;
}

bool is_database_allowed(const settings& values, std::string_view name)
{
    if (values.definition ? !values.definition->is_fallback() : has_only_definitions(values))
        return values.definition != nullptr;
    if (values.definition && name == database_definition::fallback_name) return false;
    const auto& allowed = values.allowed_database_list;
    return (allowed.empty() || is_listed(allowed, name)) &&
           !is_listed(values.denied_database_list, name);
}

std::string server_database_of(const settings& values, std::string_view name)
{
    if (values.definition && !values.definition->dbname.empty()) return values.definition->dbname;
    return mapped_name(values.database_alias_list, name).value_or(std::string{name});
}

std::optional<std::string> server_user_of(const settings& values, std::string_view name)
{
    if (values.definition && !values.definition->user.empty()) return values.definition->user;
    return mapped_name(values.server_user_list, name);
}

}  // namespace pgtorii::config
