#pragma once

#include "config/load/load.hpp"
#include "config/parameters/settings.hpp"
#include "core/cluster/cluster_operations.hpp"
#include "core/cluster/database_operations.hpp"
#include "core/options/command_line.hpp"
#include "core/reload/reload_result.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/consensus/watchdog_message.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <memory>
#include <string>
#include <vector>

namespace pgtorii::core {

/// The administrative operations on the process. Control thread only. A function returns at once
/// unless it is an awaitable.
class operations {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;

    virtual ~operations() = default;

    /// These two return null in a witness, which serves PCP but neither REST nor the console.
    virtual cluster_operations* cluster() const = 0;
    virtual database_operations* databases() const = 0;
    virtual const settings_ptr& settings() const = 0;
    /// The certificates and keys of the last reload.
    virtual const runtime::tls_contexts& tls() const = 0;
    /// The state of the watchdog as this node sees it.
    virtual ha::watchdog_report watchdog() const = 0;

    /// Reads the configuration files again, as SIGHUP does, and applies all of them or none.
    /// Returns when new connections use the result. The reasons may quote authentication files.
    virtual runtime::awaitable<reload_result> reload() = 0;
    /// Changes a setting that PgBouncer has, given with its name and units, until the next reload.
    virtual runtime::awaitable<ha::outcome> set_pgbouncer_setting(std::string name,
                                                                  std::string value) = 0;
    /// Returns the result of the last reload, without quotations from authentication files. It is
    /// `applied` before the first one.
    virtual const reload_result& last_reload() const = 0;
    /// The result of the last check for changed certificates and passwords.
    virtual secret_failures last_secret_check() const = 0;
    /// pgpool.conf as a reload would read it now. Certificates and the primary are not checked.
    virtual config::load_outcome preview_reload() const = 0;
    /// Begins the shutdown, as the signals do. A harder mode overrides a softer one.
    virtual void stop(stop_mode mode) = 0;
    /// Begins a new log file, or continues the old one if the name is the same.
    virtual ha::outcome rotate_log() = 0;
    /// Sends a command to the other watchdog nodes. Returns when the reachable ones have run it or
    /// begun to stop; a refusal names those that have not. Call it before running the command here:
    /// after a stop command this node leaves last.
    virtual runtime::awaitable<ha::outcome> broadcast_command(ha::cluster_command what) = 0;

    /// The names in peer_hosts whose last lookup has failed.
    virtual std::vector<std::string> unresolved_peers() const = 0;

    /// Whether this process takes clients, whatever the state of the servers.
    virtual ha::availability availability() const = 0;
    /// A draining process serves, but fails its readiness probes and avoids the leadership.
    virtual void set_draining(bool is_draining) = 0;
    /// An impaired process cannot log in, for its clients or for a failover. It avoids the
    /// leadership.
    virtual void set_impaired(bool is_impaired) = 0;
    /// Gives the watchdog's leadership and the virtual IP to another node. Returns when that node
    /// leads if `waits`, and otherwise when the handover has begun.
    virtual runtime::awaitable<ha::outcome> hand_over(bool waits) = 0;

    /// The tasks of the admin servers. They are cancelled when the last client has left, and joined
    /// before run() returns.
    virtual runtime::task_group& admin_tasks() = 0;
};

/// The error for a command that needs a cluster and was sent to a witness.
inline ha::refusal witness_refusal()
{
    return {.message = "this watchdog node is a witness",
            .detail = "A witness has no backends. Send the command to another watchdog node."};
}

}  // namespace pgtorii::core
