#pragma once

#include "config/parameters/settings.hpp"
#include "core/cache/query_cache.hpp"
#include "core/command_line.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/session/worker/console_question.hpp"
#include "core/state/census.hpp"
#include "core/state/node_counters.hpp"
#include "core/state/pin_board.hpp"

#include "core/runtime/tls_context.hpp"
#include "core/state/session_figures.hpp"
#include "ha/consensus/member_message.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/failover_history.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/watchdog_report.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

namespace pgtorii::core {

/// What an administrator can ask and do, whichever way the commands come in: PCP, and what follows.
/// The gate implements it. Everything runs on the control thread, and returns at once unless it is
/// an awaitable.
class operations {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;

    virtual ~operations() = default;

    virtual const ha::cluster_view_ptr& view() const = 0;
    virtual const settings_ptr& settings() const = 0;
    /// Certificates and keys as the last reload found them.
    virtual const runtime::tls_contexts& tls() const = 0;
    /// Asks all workers for their sessions and connections. Returns nullopt if one of them does not
    /// answer within ten seconds.
    virtual runtime::awaitable<std::optional<census>> take_census() = 0;

    // These wait for no worker.
    virtual const figures_board& figures() const = 0;
    /// What was sent to servers; the index is the node id.
    virtual std::vector<node_counts> counters() const = 0;
    virtual link_counts count_links() const = 0;
    /// Null: memory_cache_enabled is off.
    virtual query_cache* cache() const = 0;
    /// The sessions that keep their links in a pool mode that shares them; the oldest first.
    virtual std::vector<pin_board::pin> pins() const = 0;
    /// The figures of the health checks. The index is the node id; the last nodes may be missing.
    virtual std::vector<ha::check_statistics> check_statistics() const = 0;

    /// What has happened to servers, and what was done; the oldest first.
    virtual std::vector<ha::failover_record> failovers() const = 0;
    virtual ha::failover_totals failover_totals() const = 0;
    /// How the watchdog is, as this member sees it.
    virtual ha::watchdog_report watchdog() const = 0;

    /// Lets sessions use a node again, as soon as it answers.
    virtual runtime::awaitable<ha::outcome> attach(int node) = 0;
    /// Takes a node away from sessions until it is attached. `gracefully`: new ones leave it alone
    /// from now on, and it is detached when no session has a connection to it any more. If that
    /// takes longer than recovery_timeout, all is as before.
    virtual runtime::awaitable<ha::outcome> detach(int node, bool gracefully) = 0;

    /// Holds the transactions of a database back that have not begun, or of all (an empty name),
    /// until resume().
    virtual void pause(const std::string& database) = 0;
    virtual void resume(const std::string& database) = 0;
    /// Returns when a paused database has no connection to a server left: in session pooling that
    /// is when its clients have gone. False: it was resumed before, or `is_wanted` says no.
    virtual runtime::awaitable<bool> wait_until_unused(std::string database,
                                                       std::function<bool()> is_wanted) = 0;
    /// Those that pause() was called for.
    virtual const paused_databases& paused() const = 0;
    /// Closes connections to servers as soon as no client uses them, so that new ones are made: of
    /// a database, or all (an empty name).
    virtual void reconnect(const std::string& database) = 0;
    /// Ends all sessions of a database.
    virtual void end_sessions(const std::string& database) = 0;

    /// Reads the configuration files again, as SIGHUP does; the log tells what was wrong there.
    virtual void reload() = 0;
    /// Begins to stop, as the signals do. A harder mode overtakes a softer one that is under way.
    virtual void stop(stop_mode mode) = 0;
    /// Begins a new log file, or goes on with the old one where the name is the same.
    virtual ha::outcome rotate_log() = 0;
    /// The other members of the watchdog do the same as this one, each for itself. Returns when
    /// those that are there have done it, or have begun to stop; or which have not. To be called
    /// first: after the order to stop, this member goes when the others have gone.
    virtual runtime::awaitable<ha::outcome> tell_members(ha::member_order what) = 0;
    /// Makes a standby the primary. The present one, if it is there, is left without an error for
    /// any client, or all is as before. `until_left`: how long open transactions may take.
    virtual runtime::awaitable<ha::outcome> promote(int node,
                                                    std::chrono::milliseconds until_left) = 0;
    /// Brings a server back that is down, as a new copy of the primary: perhaps after hours. It
    /// goes on when the awaiting task is cancelled.
    virtual runtime::awaitable<ha::outcome> recover(int node) = 0;

    /// For the tasks of who serves administrators. The gate cancels them when the last client has
    /// gone, and waits for their end before run() returns.
    virtual runtime::task_group& admin_tasks() = 0;
};

}  // namespace pgtorii::core
