#include "core/login/user_talk.hpp"

#include "ha/view/error.hpp"

#include <array>

namespace pgtorii::core {

namespace {

// Not pg_has_role: to a superuser it says that he is in every role, which pg_hba.conf doesn't mean.
constexpr std::string_view roles_query =
    "WITH RECURSIVE held AS (SELECT oid FROM pg_catalog.pg_roles WHERE rolname"
    " OPERATOR(pg_catalog.=) $1 UNION SELECT m.roleid FROM pg_catalog.pg_auth_members m"
    " JOIN held ON m.member OPERATOR(pg_catalog.=) held.oid)"
    " SELECT r.rolname FROM pg_catalog.pg_roles r JOIN held ON r.oid OPERATOR(pg_catalog.=)"
    " held.oid";

}  // namespace

void user_talk::ask(std::string_view query, std::string_view user)
{
    is_refused_ = false;
    const std::array<std::optional<std::string_view>, 1> parameters{user};
    begin_question().parse({}, query).bind({}, {}, parameters).execute({}).sync();
}

void user_talk::ask_secret(std::string_view query, std::string_view user)
{
    asks_roles_ = false;
    secret_.reset();
    ask(query, user);
}

void user_talk::ask_roles(std::string_view user)
{
    asks_roles_ = true;
    roles_.clear();
    ask(roles_query, user);
}

error_code user_talk::on_row(std::span<const std::byte> body)
{
    std::array<ha::reply_column, 2> row;
    if (const auto failure = ha::read_columns(body, row)) return failure;
    if (asks_roles_) {
        if (roles_.size() == role_count_max) return ha::errc::reply_too_big;
        roles_.emplace_back(row[0].text);
    } else if (!secret_ && !row[1].is_null) {
        secret_.emplace(row[1].text);
    }
    return {};
}

void user_talk::on_refusal()
{
    is_refused_ = true;
    secret_.reset();
    roles_.clear();
}

}  // namespace pgtorii::core
