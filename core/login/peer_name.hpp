#pragma once

#include "config/auth/ip_address.hpp"

#include <string>
#include <sys/types.h>

namespace pgtorii::core {

/// The name of an address as the resolver tells it; empty: it has none. Whoever owns the address
/// chooses the name: it is for logs, and proves nothing. May take long: not for a worker.
std::string host_name_of(const config::ip_address& address);

/// The name of an address, if it leads back to it; else empty. Asks the resolver twice and may take
/// long: not for a worker. Source: PostgreSQL, auth-pg-hba-conf (host names).
std::string peer_name_of(const config::ip_address& address);

/// Returns the name of an operating system user, or an empty string if it has none. May ask a
/// directory and take long: not for a worker.
std::string account_name_of(uid_t id);

}  // namespace pgtorii::core
