#pragma once

#include "admin/rejoin/standby_settings.hpp"

#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

struct node_standing {
    bool is_detached = false;
    bool is_stalled = false;  ///< It is a standby that answers, but receives no WAL.
};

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
    /// Asks the same pgtorii. Throws no_primary.
    node_standing standing_of(const backend& node) const;
    /// Registers the standby's new replication slot with pgtorii, which drops it once it is
    /// obsolete. Returns false on failure.
    bool register_slot(const backend& standby) const;
};

/// Asks each pgtorii in --host. Returns the first report that names a primary, or else the last
/// one. Throws no_primary if no pgtorii answers.
proxy_report query_proxies(const options& opts);

/// Returns true if the leader has recorded that the node is restarted as the primary.
bool request_primary_restart(const options& opts, const std::string& node_id);

/// Tells each pgtorii in --host what the supervisor of that node does. Errors are ignored.
void announce_to_proxies(const options& opts, const std::string& node_id,
                         const std::string& activity);

}  // namespace pgtorii::admin::rejoin
