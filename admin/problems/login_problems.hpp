#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "core/login/login_rules.hpp"
#include "ha/client/password_cache.hpp"
#include "ha/view/observation.hpp"

#include <cstdint>
#include <optional>
#include <string>

/// Finds problems with the logins that pgtorii makes for itself.
namespace pgtorii::admin::problems {

/// The purpose of a login that pgtorii makes for itself rather than for a client.
enum class purpose : std::uint8_t {
    role,       ///< The replication check (sr_check_user).
    health,     ///< The health check.
    recovery,   ///< Online recovery.
    directory,  ///< auth_query, and the roles that pool_hba.conf names.
};

struct login {
    purpose what = purpose::role;
    ha::check_login as;
};

/// The result of looking up a user on a new connection, as the login of a client does.
struct lookup_test {
    int node = -1;                                   ///< The first server that was tried.
    std::optional<ha::login_rejection> rejection{};  ///< Set if that server rejected the login.
    bool is_rejected_by_all = false;                 ///< Every server rejected the login.
    std::string query_sqlstate{};                    ///< Empty unless auth_query has failed.
    std::string query_error{};
};

bool is_hba_refusal(const ha::login_rejection& rejection);

problem rejected_login(const configuration& conf, int node, const login& by,
                       const ha::login_rejection& rejection);

problem password_command_problem(const ha::password_fault& fault);

problem failed_auth_query(const configuration& conf, int node, const std::string& error);

std::optional<problem> find_lookup_problem(const configuration& conf, const lookup_test& test);

/// Reports a pool_hba.conf in which no record admits a client.
std::optional<problem> find_hba_rejecting_all(const config::settings& values,
                                              const core::login_rules& rules);

/// Returns true if the failure found by `test` prevents all client logins. Logins remain possible
/// if pool_passwd has clients, if pool_hba.conf accepts some without a stored password, or while an
/// older lookup connection still works.
bool blocks_logins(const lookup_test& test, const config::settings& values,
                   const core::login_rules& rules, bool has_lookup_connection);

}  // namespace pgtorii::admin::problems
