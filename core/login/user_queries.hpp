#pragma once

#include "core/login/lockout.hpp"
#include "ha/client/sql_client.hpp"

#include <span>
#include <string_view>

/// Queries about the users who log in. Names are sent as parameters, never in the text.
namespace pgtorii::core {

/// Asks for the names of all roles that the user is a member of, directly or not.
void ask_for_roles(ha::sql_client& client, std::string_view user);

/// Asks for one row for each login, in the same order. It needs no privileges.
void ask_for_role_statuses(ha::sql_client& client, std::span<const role_login> logins);
role_status role_status_in(const ha::sql_row& row);

}  // namespace pgtorii::core
