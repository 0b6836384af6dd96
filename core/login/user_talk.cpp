#include "core/login/user_talk.hpp"

#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/server_messages.hpp"

#include <array>
#include <charconv>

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

error_code read_role_status(std::span<const std::byte> body, role_status& status)
{
    std::array<ha::reply_column, 4> row;
    if (const auto failure = ha::read_columns(body, row)) return failure;
    std::from_chars(row[0].text.data(), row[0].text.data() + row[0].text.size(), status.oid);
    status.can_log_in = row[1].text == "t";
    status.can_connect = row[2].text == "t";
    status.can_be_superuser = row[3].text == "t";
    return {};
}

}  // namespace

void user_talk::ask(std::string_view query, std::string_view user)
{
    is_refused_ = false;
    const std::array<std::optional<std::string_view>, 1> parameters{user};
    begin_question().parse({}, query).bind({}, {}, parameters).execute({}).sync();
}

void user_talk::ask_secret(std::string_view query, std::string_view user)
{
    subject_ = subject::secret;
    first_row_with_secret_ = {};
    last_row_ = {};
    has_extra_columns_ = false;
    ask(query, user);
}

void user_talk::ask_roles(std::string_view user)
{
    subject_ = subject::roles;
    roles_.clear();
    ask(roles_query, user);
}

void user_talk::ask_statuses(std::span<const role_login> logins)
{
    constexpr std::string_view name = "role_check";
    subject_ = subject::statuses;
    is_refused_ = false;
    statuses_.clear();
    const auto roles = name_array(logins, &role_login::role);
    const auto databases = name_array(logins, &role_login::database);
    const std::array<std::optional<std::string_view>, 2> parameters{roles, databases};
    auto& out = begin_question();
    if (!std::exchange(is_status_query_prepared_, true)) out.parse(name, status_query);
    out.bind({}, name, parameters).execute({}).sync();
}

void user_talk::on_answer_message(char type, std::span<const std::byte> body)
{
    if (type == 'E') sqlstate_ = protocol::read_error(body).sqlstate.value_or("");
    server_talk::on_answer_message(type, body);
}

error_code user_talk::on_row(std::span<const std::byte> body)
{
    if (subject_ == subject::statuses) return read_role_status(body, statuses_.emplace_back());
    std::array<ha::reply_column, 2> row;
    if (subject_ == subject::secret && protocol::byte_reader{body}.uint16() > row.size()) {
        has_extra_columns_ = true;
        return {};
    }
    if (const auto failure = ha::read_columns(body, row)) return failure;
    if (subject_ == subject::roles) {
        if (roles_.size() == role_count_max) return ha::errc::reply_too_big;
        roles_.emplace_back(row[0].text);
        return {};
    }
    // A function with OUT parameters returns a row of nulls for an unknown user.
    last_row_ = {.name = std::string{row[0].text}, .secret = std::nullopt};
    if (!row[1].is_null) last_row_.secret.emplace(row[1].text);
    if (!first_row_with_secret_.secret && last_row_.secret)
        first_row_with_secret_ = {.name = last_row_.name, .secret = last_row_.secret->copy()};
    return {};
}

void user_talk::on_refusal()
{
    is_refused_ = true;
    first_row_with_secret_ = {};
    roles_.clear();
    statuses_.clear();
}

}  // namespace pgtorii::core
