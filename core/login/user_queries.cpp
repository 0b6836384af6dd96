#include "core/login/user_queries.hpp"

#include "ha/view/number_text.hpp"

#include <string>

namespace pgtorii::core {

namespace {

// Not pg_has_role: to a superuser it says that he is in every role, which pg_hba.conf doesn't mean.
constexpr std::string_view roles_query =
    "WITH RECURSIVE held AS (SELECT oid FROM pg_catalog.pg_roles WHERE rolname"
    " OPERATOR(pg_catalog.=) $1 UNION SELECT m.roleid FROM pg_catalog.pg_auth_members m"
    " JOIN held ON m.member OPERATOR(pg_catalog.=) held.oid)"
    " SELECT r.rolname FROM pg_catalog.pg_roles r JOIN held ON r.oid OPERATOR(pg_catalog.=)"
    " held.oid";

// The subqueries hide the parameters from the planner, so that the server keeps one plan.
constexpr std::string_view status_query =
    "SELECT r.oid, r.rolcanlogin,"
    " pg_catalog.has_database_privilege(r.oid, d.oid, 'CONNECT') IS NOT FALSE,"
    " r.rolsuper OR EXISTS (SELECT FROM pg_catalog.unnest(ARRAY(SELECT oid FROM"
    " pg_catalog.pg_roles WHERE rolsuper)) s WHERE pg_catalog.pg_has_role(r.oid, s, 'MEMBER'))"
    " FROM ROWS FROM (pg_catalog.unnest((SELECT $1::pg_catalog.name[])),"
    " pg_catalog.unnest((SELECT $2::pg_catalog.name[]))) WITH ORDINALITY l (rolname, datname, n)"
    " LEFT JOIN pg_catalog.pg_roles r ON r.rolname OPERATOR(pg_catalog.=) l.rolname"
    " LEFT JOIN pg_catalog.pg_database d ON d.datname OPERATOR(pg_catalog.=) l.datname"
    " ORDER BY l.n";

std::string name_array(std::span<const role_login> logins, std::string role_login::* name)
{
    std::string text = "{";
    for (const auto& login : logins) {
        text += text.size() > 1 ? ",\"" : "\"";
        for (const char each : login.*name) {
            if (each == '"' || each == '\\') text += '\\';
            text += each;
        }
        text += '"';
    }
    return text + '}';
}

}  // namespace

void ask_for_roles(ha::sql_client& client, std::string_view user)
{
    client.execute({{.text = roles_query, .parameters = {user}}});
}

void ask_for_role_statuses(ha::sql_client& client, std::span<const role_login> logins)
{
    const auto roles = name_array(logins, &role_login::role);
    const auto databases = name_array(logins, &role_login::database);
    client.execute(
        {{.text = status_query, .parameters = {roles, databases}, .name = "role_check"}});
}

role_status role_status_in(const ha::sql_row& row)
{
    role_status status;
    status.oid = ha::number_from<decltype(status.oid)>(row[0].text, 10).value_or(0);
    status.can_log_in = row[1].text == "t";
    status.can_connect = row[2].text == "t";
    status.can_be_superuser = row[3].text == "t";
    return status;
}

}  // namespace pgtorii::core
