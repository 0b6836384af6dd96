#pragma once

#include "admin/rejoin/standby_settings.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

/// The cluster, as one pgtorii reports it by PCP. Unlike its SQL port, PCP answers during a
/// failover.
struct proxy_report {
    init::address proxy;
    std::string user;
    std::vector<backend> backends{};
    bool is_failover_running =
        false;               ///< A failover or switchover is in progress, and not blocked.
    bool is_paused = false;  ///< Automatic failover is paused.
    bool has_synchronous_mode = false;

    /// Returns null if there is no primary.
    const backend* primary() const;
    /// Returns the only backend with this port and an address of this host, or null.
    const backend* local_backend(const std::string& port) const;
    /// Registers the standby's new replication slot with pgtorii, which drops it once it is
    /// obsolete. Returns false on failure.
    bool register_slot(const backend& standby) const;
};

/// Asks each pgtorii in --host. Returns the first report that names a primary, or else the last
/// one. Throws no_primary if no pgtorii answers.
proxy_report query_proxies(const options& opts);

}  // namespace pgtorii::admin::rejoin
