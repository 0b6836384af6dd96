#pragma once

#include "config/auth/pool_hba.hpp"
#include "core/login/password_verdict.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Asks a directory whether this is the user's password, by logging in there as him: by the name
/// that `options` make of his, or by that of the one entry that they find. Characters with a
/// meaning in names and filters are escaped, an empty password is refused before anybody is asked
/// (to a directory it means "nobody", who is welcome), and referrals to other servers are not
/// followed. Which certificates are good is said by the machine's ldap.conf.
///
/// Blocks, at most for `time_limit` and as long again for each server that can't be reached: not
/// for a worker's thread; any number of threads may call it. Source: RFC 4513, 4514, 4515;
/// PostgreSQL, auth-ldap.
password_verdict check_by_ldap(const config::ldap_options& options, std::string_view user,
                               std::string_view password, std::chrono::seconds time_limit);

/// Why the system's LDAP library cannot be loaded, in which case every check fails.
std::optional<std::string> ldap_load_error();

}  // namespace pgtorii::core
