#include "admin/problems/server_survey.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

namespace pgtorii::admin::problems {
namespace {

// Names and operators are qualified, because the search_path of the database is not ours. An
// archive_command is shown as "(disabled)" while archive_mode is off.
constexpr const char* changed_settings_query =
    "SELECT pg_catalog.current_setting('is_superuser'),"
    " pg_catalog.string_agg(pg_catalog.concat(name, '=', CASE WHEN vartype OPERATOR(pg_catalog.=)"
    " 'string' AND name OPERATOR(pg_catalog.~) 'command|conninfo|passw|passphrase|secret|token|key'"
    " THEN '{}' ELSE pg_catalog.translate(pg_catalog.left(pg_catalog.current_setting(name), 200),"
    " E'\\n', ' ') END), E'\\n'), pg_catalog.bool_or(name OPERATOR(pg_catalog.=) 'primary_conninfo'"
    " AND source OPERATOR(pg_catalog.=) 'command line') FROM pg_catalog.pg_settings"
    " WHERE setting OPERATOR(pg_catalog.<>) ALL (ARRAY[COALESCE(boot_val, ''), '(disabled)'])";

constexpr const char* client_hba_hash_query =
    "SELECT pg_catalog.md5(pg_catalog.array_agg((type, database, user_name, address, netmask,"
    " auth_method, options))::pg_catalog.text) FROM pg_catalog.pg_hba_file_rules"
    " WHERE database OPERATOR(pg_catalog.<>) '{replication}'";

}  // namespace

runtime::awaitable<server_survey> survey_server(ha::sql_connection& server)
{
    server_survey found;
    const auto is_superuser =
        co_await server.ask(fmt::format(changed_settings_query, server_survey::hidden));
    if (server.row().size() < 3) co_return found;
    found.is_known = true;
    found.has_fixed_conninfo = server.row()[2] == "t";
    for (std::string_view rest = server.row()[1]; !rest.empty();) {
        const auto line = rest.substr(0, rest.find('\n'));
        rest.remove_prefix(std::min(line.size() + 1, rest.size()));
        if (const auto equals = line.find('='); equals != std::string_view::npos)
            found.settings.emplace(line.substr(0, equals), line.substr(equals + 1));
    }
    if (is_superuser == "on") found.client_hba_hash = co_await server.ask(client_hba_hash_query);
    co_return found;
}

}  // namespace pgtorii::admin::problems
