#include "admin/problems/server_survey.hpp"

#include "config/text/text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

namespace pgtorii::admin::problems {
namespace {

// Names and operators are qualified, because the search_path of the database is not ours. An
// archive_command is shown as "(disabled)" while archive_mode is off. An asterisk marks a default
// of the role or the database.
constexpr const char* changed_settings_query =
    "SELECT pg_catalog.current_setting('is_superuser'),"
    " pg_catalog.string_agg(pg_catalog.concat(CASE WHEN source OPERATOR(pg_catalog.~)"
    " '^(global|database|user)' THEN '*' END, name, '=', CASE WHEN vartype OPERATOR(pg_catalog.=)"
    " 'string' AND name OPERATOR(pg_catalog.~) 'command|conninfo|passw|passphrase|secret|token|key'"
    " THEN '{}' ELSE pg_catalog.translate(pg_catalog.left(pg_catalog.current_setting(name), 200),"
    " E'\\n', ' ') END), E'\\n'), pg_catalog.bool_or(name OPERATOR(pg_catalog.=) 'primary_conninfo'"
    " AND source OPERATOR(pg_catalog.=) 'command line'),"
    " pg_catalog.current_setting('server_version_num'), pg_catalog.lower(pg_catalog.translate("
    "pg_catalog.current_setting('synchronized_standby_slots', true), '\"', ''))"
    " FROM pg_catalog.pg_settings"
    " WHERE setting OPERATOR(pg_catalog.<>) ALL (ARRAY[COALESCE(boot_val, ''), '(disabled)'])";

constexpr const char* client_hba_hash_query =
    "SELECT pg_catalog.md5(pg_catalog.array_agg((type, database, user_name, address, netmask,"
    " auth_method, options))::pg_catalog.text) FROM pg_catalog.pg_hba_file_rules"
    " WHERE database OPERATOR(pg_catalog.<>) '{replication}'";

}  // namespace

// ALTER SYSTEM opens the old file for writing, and renames a new one over it. COPY reports the exit
// status only in the detail of its error.
const char* const unwritable_auto_conf_query =
    "DO $$DECLARE detail text := ''; BEGIN BEGIN COPY (SELECT WHERE false) TO PROGRAM"
    " 'test -w . && { test -w postgresql.auto.conf || ! test -e postgresql.auto.conf; } || exit "
    "77';"
    " EXCEPTION WHEN OTHERS THEN GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL; END;"
    " PERFORM pg_catalog.set_config('pgtorii.exit_status', detail, true); END$$;"
    " SELECT pg_catalog.substring(pg_catalog.current_setting('pgtorii.exit_status'), '[0-9]+')"
    " OPERATOR(pg_catalog.=) '77'";

runtime::awaitable<server_survey> survey_server(ha::sql_connection& server)
{
    server_survey found;
    const auto is_superuser =
        co_await server.ask(fmt::format(changed_settings_query, server_survey::hidden));
    if (server.row().size() < 5) co_return found;
    found.is_known = true;
    found.has_fixed_conninfo = server.row()[2].text == "t";
    found.version = ha::number_from<int>(server.row()[3].text, 10).value_or(0);
    for (const auto name : config::split_list(server.row()[4].text, ','))
        found.synchronized_slots.emplace_back(name);
    for (std::string_view rest = server.row()[1].text; !rest.empty();) {
        auto line = rest.substr(0, rest.find('\n'));
        rest.remove_prefix(std::min(line.size() + 1, rest.size()));
        if (line.starts_with('*')) {
            line.remove_prefix(1);
            found.login_defaults.emplace(line.substr(0, line.find('=')));
        }
        if (const auto equals = line.find('='); equals != std::string_view::npos)
            found.settings.emplace(line.substr(0, equals), line.substr(equals + 1));
    }
    if (is_superuser == "on") found.client_hba_hash = co_await server.ask(client_hba_hash_query);
    co_return found;
}

}  // namespace pgtorii::admin::problems
