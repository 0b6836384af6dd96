#include "admin/init/init_sql.hpp"

#include "admin/check/check_findings.hpp"
#include "core/base/sql_text.hpp"
#include "ha/orders/slot_order.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::init {
namespace {

constexpr std::string_view monitor_role_sql = R"(-- The role that monitors the servers.
CREATE ROLE {0} LOGIN PASSWORD '{1}';
GRANT CONNECT ON DATABASE {2} TO {0};
)";

/// Since PostgreSQL 16, this GRANT needs ADMIN OPTION. pgtorii check reports the missing privilege.
constexpr std::string_view optional_grant_sql = R"(DO $$ BEGIN
    GRANT pg_monitor TO {0};
EXCEPTION WHEN insufficient_privilege THEN
    RAISE WARNING 'could not grant pg_monitor to {0}';
END $$;
)";

constexpr std::string_view lookup_function_sql = R"(-- It also looks up client passwords.
CREATE SCHEMA {0};
CREATE FUNCTION {0}.secret_of(wanted text, OUT name text, OUT secret text)
    LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END
    FROM pg_authid WHERE rolname = wanted AND rolcanlogin $$;
REVOKE ALL ON FUNCTION {0}.secret_of(text) FROM PUBLIC;
GRANT USAGE ON SCHEMA {0} TO {0};
GRANT EXECUTE ON FUNCTION {0}.secret_of(text) TO {0};
)";

constexpr std::string_view failover_role_sql =
    R"(-- The role that promotes standbys and changes their settings.
CREATE ROLE {} LOGIN SUPERUSER PASSWORD '{}';
)";

constexpr std::string_view rejoin_role_sql =
    R"(-- The role of pgtorii rejoin. It reads the data directory and manages replication slots.
CREATE ROLE {0} LOGIN REPLICATION PASSWORD '{1}' IN ROLE pg_read_all_settings;
GRANT CONNECT, TEMPORARY ON DATABASE {2} TO {0};
GRANT EXECUTE ON FUNCTION pg_ls_dir(text), pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
    pg_read_file(text, bigint, bigint, boolean), pg_read_binary_file(text),
    pg_read_binary_file(text, bigint, bigint, boolean) TO {0};
)";

/// Lets the role {0} run CHECKPOINT before PostgreSQL 15, which added the role pg_checkpoint.
constexpr std::string_view checkpoint_function_sql = R"(CREATE SCHEMA {0};
CREATE FUNCTION {0}.checkpoint() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'CHECKPOINT';
REVOKE ALL ON FUNCTION {0}.checkpoint() FROM PUBLIC;
GRANT USAGE ON SCHEMA {0} TO {0};
GRANT EXECUTE ON FUNCTION {0}.checkpoint() TO {0};
)";

/// Appends an option to primary_conninfo, where the last occurrence wins. The server builds the
/// value, so that the script does not contain the password.
constexpr std::string_view rename_query =
    R"(SELECT pg_catalog.format('ALTER SYSTEM SET primary_conninfo = %L', setting ||
    CASE WHEN setting !~ '^postgres(ql)?://' THEN ' ' WHEN setting ~ '[?]' THEN '&' ELSE '?' END || {})
FROM pg_catalog.pg_settings WHERE name = 'primary_conninfo' AND setting <> '')";

constexpr const char* keep_wal_query = R"(SELECT $$ALTER SYSTEM SET wal_keep_size = '1GB'$$
WHERE current_setting('wal_keep_size') = '0' AND current_setting('restore_command') = '')";

/// The limit applies to all slots, so the query checks again that nobody else has any.
constexpr const char* limit_slots_query =
    R"(SELECT $$ALTER SYSTEM SET max_slot_wal_keep_size = '8GB'$$
WHERE current_setting('max_slot_wal_keep_size') = '-1' AND NOT EXISTS (SELECT FROM pg_replication_slots))";

constexpr std::string_view create_slot_query =
    R"(SELECT $$SELECT pg_create_physical_replication_slot('{0}', true)$$
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{0}'))";

constexpr std::string_view use_slot_query = R"(SELECT $$ALTER SYSTEM SET primary_slot_name = '{}'$$
WHERE current_setting('primary_slot_name') = '')";

void add_slot_queries(std::vector<std::string>& queries, const survey& cluster, std::size_t node)
{
    if (std::ranges::none_of(cluster.servers, &found_server::has_slots))
        queries.emplace_back(limit_slots_query);
    for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
        if (!cluster.servers[i].needs_slot) continue;
        const auto name = ha::default_slot_name(static_cast<int>(i));
        if (node == 0) queries.push_back(fmt::format(create_slot_query, name));
        if (node == i) queries.push_back(fmt::format(use_slot_query, name));
    }
}

/// Quotes an identifier. Rejects line breaks, because the name also appears in an SQL comment.
std::string sql_identifier(std::string_view name)
{
    if (name.find_first_of("\n\r") != name.npos)
        throw failure{"database name must not contain a line break"};
    return check::sql_name(name);
}

}  // namespace

std::string setup_sql(const plan& setup, const role_verifiers& verifiers)
{
    const auto& cluster = setup.cluster;
    const auto database = sql_identifier(setup.where.login.database);
    auto sql =
        fmt::format("-- Run this once on the primary, as {}, in database {}.\nBEGIN;\n",
                    cluster.is_superuser ? "a superuser" : "a role with CREATEROLE", database);
    sql += fmt::format(monitor_role_sql, cluster.role, verifiers.monitor, database);
    sql += cluster.is_superuser ? fmt::format("GRANT pg_monitor TO {};\n", cluster.role)
                                : fmt::format(optional_grant_sql, cluster.role);
    if (cluster.can_read_passwords) sql += fmt::format(lookup_function_sql, cluster.role);
    if (setup.enables_failover())
        sql += fmt::format(failover_role_sql, setup.failover_role(), verifiers.failover);
    if (setup.enables_rejoin()) {
        const auto role = setup.rejoin_role();
        sql += fmt::format(rejoin_role_sql, role, verifiers.rejoin, database);
        // Since PostgreSQL 16, pg_rewind needs no checkpoint after the promotion.
        if (cluster.major == 15) sql += fmt::format("GRANT pg_checkpoint TO {};\n", role);
        if (cluster.major < 15) sql += fmt::format(checkpoint_function_sql, role);
    }
    return sql + "COMMIT;\n";
}

std::vector<std::string> setting_queries(const plan& setup, std::size_t node)
{
    if (!setup.enables_failover()) return {};
    const auto& server = setup.cluster.servers[node];
    const auto& name = setup.node_names[node];
    std::vector<std::string> queries{keep_wal_query};
    if (!server.can_rewind) queries.emplace_back("SELECT 'ALTER SYSTEM SET wal_log_hints = on'");
    if (name != server.application_name)
        queries.push_back(fmt::format(rename_query, quote_literal("application_name=" + name)));
    add_slot_queries(queries, setup.cluster, node);
    queries.emplace_back("SELECT 'SELECT pg_reload_conf()'");
    return queries;
}

std::string settings_file_name(std::size_t node)
{
    return fmt::format("node{}.sql", node);
}

}  // namespace pgtorii::admin::init
