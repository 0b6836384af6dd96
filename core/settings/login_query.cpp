#include "core/settings/login_query.hpp"

#include "core/base/ascii.hpp"
#include "routing/catalog/catalog_rows.hpp"

#include <fmt/format.h>

#include <array>
#include <charconv>
#include <functional>

namespace pgtorii::core {

namespace {

// Each result row of these queries has a kind and two values. Settings come in hexadecimal, which
// no client encoding changes.

/// All statements see one snapshot. A standby would refuse a serializable transaction.
constexpr std::string_view login_query_start =
    "SET LOCAL statement_timeout = 0; SET LOCAL TRANSACTION ISOLATION LEVEL REPEATABLE READ;"
    " SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL jit = off; ";

constexpr std::string_view result_settings_sql =
    "; SELECT 'results', current_setting('default_transaction_isolation'), concat_ws(' ',"
    " current_setting('TimeZone'), current_setting('DateStyle'), current_setting('IntervalStyle'),"
    " current_setting('extra_float_digits'), current_setting('bytea_output'),"
    " current_setting('lc_monetary'), current_setting('lc_numeric'), current_setting('lc_time'),"
    " current_setting('default_text_search_config'))"
    " UNION ALL SELECT 'idle', current_setting('idle_in_transaction_session_timeout'),"
    " concat(current_setting('idle_session_timeout', true))";

/// Lists the defaults of the role and the database, in ascending precedence. The statements after
/// the row "role" may fail.
constexpr std::string_view default_values_sql =
    "; SELECT 'default', encode(convert_to(c, 'SQL_ASCII'), 'hex'), concat({1})"
    " FROM {0}, pg_db_role_setting, unnest(setconfig) AS c WHERE setdatabase IN (0, d.oid)"
    " AND setrole IN (0, to_regrole(quote_ident(session_user))::oid) ORDER BY setrole, setdatabase"
    "; SELECT 'role', to_regrole(quote_ident(session_user))::oid, ''"
    "; SELECT 'xmax', txid_snapshot_xmax(txid_current_snapshot()), ''"
    "; SELECT kind, name, encode(convert_to(value, 'SQL_ASCII'), 'hex')"
    " FROM pg_show_all_settings(), LATERAL (VALUES"
    " ('configured', reset_val, reset_val <> boot_val AND context IN ('user', 'superuser')),"
    " ('built in', boot_val, source IN ('global', 'database', 'user', 'database user', 'session')))"
    " AS v(kind, value, is_wanted) WHERE is_wanted"
    "; SELECT 'system', system_identifier, '' FROM pg_control_system()";

/// Returns a subquery for the current database's OID and row version. That row also changes with
/// the database's first login event trigger.
std::string_view own_database_sql(login_query::method how)
{
    return how == login_query::method::by_database
               ? "(SELECT oid, xmin FROM pg_database WHERE datname = current_database()) AS d"
               : "(SELECT datid, 0 FROM pg_stat_get_activity(pg_backend_pid())) AS d(oid, xmin)";
}

/// Returns an expression for the OID of the role that the default `c` sets. It is NULL if a login
/// ignores that default, because the role is missing or the user may not set it.
std::string default_role_sql(std::string_view user_expression)
{
    return fmt::format("CASE WHEN c NOT LIKE 'role=%' THEN NULL WHEN "
                       "pg_has_role(to_regrole(quote_ident({0})), {1},"
                       " CASE WHEN current_setting('server_version_num')::int < 160000 THEN "
                       "'MEMBER' ELSE 'SET' END)"
                       " THEN {1} END",
                       user_expression, "to_regrole(quote_ident(substr(c, 6)))::oid");
}

}  // namespace

std::string login_query::version_sql(std::string_view user_expression) const
{
    return fmt::format(
        "{0}SELECT 'version', concat_ws(' ', to_regrole(quote_ident({1}))::oid, d.xmin, ARRAY("
        "SELECT concat(s.xmin, ARRAY(SELECT {3} FROM unnest(setconfig) AS c WHERE c LIKE 'role=%'))"
        " FROM pg_db_role_setting AS s WHERE setdatabase IN (0, d.oid)"
        " AND setrole IN (0, to_regrole(quote_ident({1}))::oid) ORDER BY setdatabase, setrole)),"
        " encode(timestamptz_send(pg_conf_load_time()), 'hex') FROM {2}",
        login_query_start, user_expression, own_database_sql(method_),
        default_role_sql(user_expression));
}

std::string login_query::sql() const
{
    auto made = version_sql("session_user").append(result_settings_sql);
    if (!lists_values_) return made;
    return made + fmt::format(default_values_sql, own_database_sql(method_),
                              default_role_sql("session_user"));
}

std::string login_query::sql_for(std::string_view user) const
{
    std::string digits;
    for (const char each : user) digits += fmt::format("{:02x}", static_cast<unsigned char>(each));
    return version_sql(fmt::format("convert_from(decode('{}', 'hex'), 'SQL_ASCII')", digits));
}

bool login_query::take_row(std::span<const std::byte> body)
{
    std::array<std::string_view, 3> fields;
    if (!routing::read_row(body, fields)) return false;
    const auto [kind, first, second] = fields;
    if (kind == "version") {
        answer_ = {};
        answer_.version = first;
        std::from_chars(second.data(), second.data() + second.size(), answer_.loaded_at, 16);
    } else if (kind == "results") {
        isolation_ = first;
        result_settings_ = std::hash<std::string_view>{}(second);
        is_answered_ = !lists_values_;
    } else if (kind == "idle") {
        keepalive_.note_timeout(first);
        keepalive_.note_timeout(second);
    } else if (kind == "default") {
        const auto text = routing::from_hex(first);
        const auto sign = text.find('=');
        if (text.starts_with("role=")) {
            if (second.empty() && text != "role=none") return true;
            answer_.default_role = second;
        }
        answer_.values[lower_case(text.substr(0, sign))] = text.substr(sign + 1);
    } else if (kind == "role") {
        std::from_chars(first.data(), first.data() + first.size(), answer_.role);
        is_answered_ = true;
    } else if (kind == "xmax") {
        std::from_chars(first.data(), first.data() + first.size(), answer_.xmax);
    } else if (kind == "system") {
        answer_.system = first;
    } else if (auto name = lower_case(first); answer_.values.contains(name)) {
        if (kind == "built in") answer_.built_in[std::move(name)] = routing::from_hex(second);
    } else if (kind == "configured") {
        answer_.configured[std::move(name)] = routing::from_hex(second);
    }
    return true;
}

void login_query::take_error(std::string_view sqlstate)
{
    is_denied_ = sqlstate == "42501";
}

void login_query::finish()
{
    if (!is_answered_)
        method_ = method_ == method::by_database ? method::by_activity : method::none;
}

}  // namespace pgtorii::core
