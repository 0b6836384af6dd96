#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/connection_loan.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/monitor/check_schedule.hpp"
#include "ha/monitor/check_statistics.hpp"
#include "ha/monitor/cluster_state.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/refusal.hpp"
#include "ha/view/status_file_io.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// What a session saw of a server that makes another look worthwhile.
enum class trouble : std::uint8_t {
    connect_failed,
    link_lost,
    read_only,    ///< SQLSTATE 25006 from the one that was the primary.
    shutdown,     ///< SQLSTATE 57P01 or 57P02.
    disk_full,    ///< SQLSTATE 53100.
    unspecified,  ///< No session's error: it only brings the probes forward.
};

/// Watches all servers and publishes what it sees: two tasks for each server on the control
/// context, for its health check and for looks at its role, each at its own pace, so that a dead
/// server holds up nothing. cluster_state decides, check_schedule says when.
///
/// Every health check is a new connection and a complete log-in: what still serves old sessions but
/// lets nobody in (a smart shutdown) is found out. A routine look at the role relies on that login
/// (login_sharing), and any other look logs in by itself. The health check never waits for those
/// that use its connection.
///
/// The connection of the last good look at a role stays open (standing_connection), and its loss
/// starts both kinds of looks at once, so that a crash of a server is noticed when no session is
/// there to tell.
///
/// On the primary, that connection also finds the commands that need a database for themselves, so
/// that pgtorii's own connections can leave it in time.
///
/// A third task tests the disk of a primary after a session has found it full.
///
/// With replication_delay_source_cmd one more task runs that command every sr_check_period.
///
/// The search for a primary never ends; search_primary_node_timeout only makes it warn.
///
/// Belongs to the control thread, except where a function says otherwise.
class monitor {
public:
    using publisher = std::function<void(cluster_view_ptr)>;
    using settings_ptr = std::shared_ptr<const config::settings>;

    /// Reads the status file. `publish` is called on the control thread with every new view; the
    /// first one is view(). `checks` gets the statistics of the health checks.
    monitor(boost::asio::io_context& control, const settings_ptr& settings,
            shared_check_statistics& checks, cluster_record stored, publisher publish);
    ~monitor();
    monitor(const monitor&) = delete;
    monitor& operator=(const monitor&) = delete;

    const cluster_view_ptr& view() const { return state_.view(); }

    /// Begins to watch.
    void start();
    /// Ends it: no view is published any more. Then join(), before the monitor is destroyed.
    void stop();
    runtime::awaitable<void> join();

    /// Another configuration, after a reload or a change of the discovered nodes.
    void reconfigure(cluster_config config);

    /// For the looks to come; null: plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

    const cluster_state& state() const { return state_; }
    /// See cluster_state. view() shows the effect when these return.
    void apply(cluster_record decided);
    void take_report(std::optional<manager_report> report);
    void take_lags(const lag_reports& lags);
    void restrict(int node, local_restriction how);
    /// Makes sure of a probe of the server's role that begins at `from` or later. A request for
    /// a later time must be repeated after each probe: see check_schedule::request().
    void probe_from(int node, clock::time_point from);
    /// `news` runs after each look, whether the view has changed or not.
    void tell(std::function<void()> news) { news_ = std::move(news); }

    /// `leave` must close the connections of other components to a database of the primary.
    void on_locked_database(std::function<void(int node, const std::string& database)> leave)
    {
        leave_ = std::move(leave);
    }

    /// Runs a quick query with one column as sr_check_user, and without a login. Returns its last
    /// value, or an empty string if it has no row. Returns nullopt if it has failed or was not run
    /// in time: the caller then uses a connection of its own. The query must leave the session as
    /// it was.
    runtime::awaitable<std::optional<std::string>> ask(int node, std::string sql);
    /// Waits for the node's next health check if that logs in with `login`, and lends its
    /// connection. One caller at a time.
    runtime::awaitable<connection_loan> borrow_connection(int node, check_login login);

    /// A session saw trouble with the server: it is looked at soon. Any thread; cheap when many
    /// report the same.
    void kick(int node, trouble why);
    /// Returns whether a probe that began at `since` or later found the server absent, or nullopt
    /// if none has ended. Any thread.
    std::optional<bool> was_absent(int node, clock::time_point since) const;
    /// A session has a link to a server that was `waiting`. Any thread.
    void session_connected(int node);

private:
    struct watcher;
    struct node_watch;

    runtime::awaitable<void> watch(watcher* at);
    runtime::awaitable<probe_outcome> run_probe(watcher& at);
    void take(watcher& at, probe_outcome outcome, clock::time_point begun);
    void pass_on(const node_config& checked, probe_outcome check);
    void offer_login(const node_config& checked, probe_outcome check);
    std::optional<login_sharing> sharing_of(const watcher& look) const;
    clock::time_point due_time(watcher& at);
    std::optional<clock::duration> pause_of(const watcher& at) const;
    runtime::awaitable<void> until_due(watcher& at);
    runtime::awaitable<void> measure_delays();
    runtime::awaitable<void> ask_for_delays();
    void add_watchers();
    void wake_all();
    void on_kick(int node, trouble why);
    void on_lost(int node);
    runtime::awaitable<void> run_query(watcher& at);
    void on_query_failure(watcher& at, error_code failure);
    runtime::awaitable<void> leave_locked_databases(watcher& at);
    void publish(const cluster_view_ptr& next);
    void write_log();

    static constexpr std::size_t node_count_max = config::backend_index_max + 1;

    runtime::executor home_;
    std::string down_requests_;  // the file of health_check_test; empty: not on
    cluster_state state_;
    shared_check_statistics& checks_;
    publisher publish_;
    std::function<void()> news_ = [] {};
    std::function<void(int, const std::string&)> leave_ = [](int, const std::string&) {};
    runtime::tls_context_ptr tls_;
    std::vector<std::unique_ptr<node_watch>> watches_;  // index is the node id
    runtime::timer delay_wake_;
    bool delay_command_failed_ = false;                                 // and the log has been told
    std::array<std::atomic<unsigned>, node_count_max> posted_kicks_{};  // a bit for each trouble
    // By node: when the last role probe began that found the server, and the last that did not.
    std::array<std::atomic<clock::time_point>, node_count_max> present_at_{};
    std::array<std::atomic<clock::time_point>, node_count_max> absent_at_{};
    std::shared_ptr<monitor*> self_;  // what posted functions look for: gone with the monitor
    status_file_writer status_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
